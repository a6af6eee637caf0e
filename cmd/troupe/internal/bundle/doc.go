// Package bundle creates support bundles: archives of node diagnostics in which host, topic, group
// and user names are replaced by pseudonyms. A name has the same pseudonym in every file.
package bundle
