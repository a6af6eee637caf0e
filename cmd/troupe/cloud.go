//go:build cloud

package main

import (
	_ "github.com/troupe-mq/troupe/actors/mirror/source/awsidentity" // provides credentials for AWS_MSK_IAM
	_ "github.com/troupe-mq/troupe/storage/objstore/cloud"           // registers s3, gs and azblob URLs
)
