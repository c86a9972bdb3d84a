# A backup in a bucket of a private S3 server, with eviction.
bucket:
  url: s3://backups/proglog
  endpoint: https://s3.example.com
  region: eu-central-1
  keysSecret: log-bucket
  caSecret: log-bucket-ca
  cache: 268435456
  localAge: 1d
