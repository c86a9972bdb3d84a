# Tokens of an identity provider that has a private CA, and an ACL.
auth: {tokenKeysUrl: "https://login.example.com/keys?realm=shop", tokenKeysCaSecret: login-ca, policySecret: log-policy}
settings: {token-issuer: "https://login.example.com/shop", token-audience: proglog}
insecurePeers: true
