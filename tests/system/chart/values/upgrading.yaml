compatibleWith: "0.1.8"
