// Package awsidentity lets AWS_MSK_IAM connections use the default credential chain of the AWS SDK,
// such as an instance profile or a service account role. Import it for its side effect. It is empty
// without the cloud build tag.
package awsidentity
