compatibleWith: "0.1.9"
