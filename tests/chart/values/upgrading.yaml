compatibleWith: "0.1.3"
