compatibleWith: "0.1.5"
