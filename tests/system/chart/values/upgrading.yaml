compatibleWith: "0.1.7"
