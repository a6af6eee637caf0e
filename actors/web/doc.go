// Package web groups the HTTP endpoints of a broker.
//
//   - httpapi: the HTTP server, probes and admin API.
//   - registryapi: the schema registry's REST API.
//   - console: the web console.
//   - httpauth: authentication and authorization of HTTP requests.
package web
