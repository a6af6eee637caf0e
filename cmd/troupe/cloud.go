//go:build !nocloud

package main

// The nocloud build tag omits the provider SDKs, which leaves only file:// object stores.
import _ "github.com/troupe-mq/troupe/storage/objstore/cloud"
