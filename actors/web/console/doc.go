// Package console implements the web console. Pages are rendered on the server and work without
// JavaScript.
//
// The console reads topics, records, groups and ACLs through the Kafka API with the user's
// credentials, so the cluster's ACLs apply. Node and replica health, which the Kafka API does not
// expose, comes from the local Node. Dashboards come from Prometheus, and the console applies the
// ACLs to their labels.
//
// Tenants control the size of many Kafka responses, so the connections charge and limit each
// response before it is decoded; see meteredConn.
//
// console.go defines the routes, and each page has a template in pages/. Links must be relative;
// see rootURL.
//
// Record contents, group IDs and client IDs are untrusted: templates escape them,
// escapeControlChars exposes control characters, and the Content-Security-Policy allows only the
// console's own script.
package console
