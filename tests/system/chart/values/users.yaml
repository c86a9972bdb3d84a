# Passwords alone, and an ACL with a custom model.
auth: {usersSecret: log-users, policySecret: log-policy, policyModel: true, storedAccess: true}
test: {user: tester, passwordSecret: log-test}
backup: {claimName: log-backup, user: "007", passwordSecret: log-backup}
insecurePeers: true
