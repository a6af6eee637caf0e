// Package console is what people see of a cluster in a browser: pages that a node renders from
// templates, for reading without any script.
//
// What a page shows comes from two places. Topics, records, groups and rights are asked for as any
// Kafka client does, so that what the cluster allows its user is what the page shows; how nodes and
// replicas are, which Kafka's protocol has no words for, is the node's own view (Node).
//
// Begin to read in console.go; a page is a file here and a template of the same name in pages/.
// Records, keys, names of groups and clients are written by strangers: templates escape them,
// show.go makes control characters visible, and the Content-Security-Policy lets no script run but
// the console's own.
package console
