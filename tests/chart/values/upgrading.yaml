compatibleWith: "0.1.4"
