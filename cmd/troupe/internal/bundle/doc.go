// Package bundle creates support bundles: archives of node diagnostics.
//
// A Redactor parses each file and retains only the values on an allowlist. It replaces names with
// pseudonyms, which are the same in every file, and removes free text. A new text field, metric
// label or setting is therefore redacted until it is added to the allowlist.
package bundle
