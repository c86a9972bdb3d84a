# A backup in Amazon S3, with the role of a service account.
bucket: {url: s3://backups/proglog, region: eu-central-1}
serviceAccountName: proglog
