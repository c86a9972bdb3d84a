compatibleWith: "0.1.6"
