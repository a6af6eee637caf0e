// Package backup tests backup and restore on in-process clusters that share a bucket.
package backup
