// Package access tests ACLs and quotas with real clients against an in-process cluster.
package access
