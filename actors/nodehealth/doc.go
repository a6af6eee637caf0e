// Package nodehealth decides which nodes are alive, may lead and may serve clients. Its result is an
// immutable View. Other components use the View and make no judgments of their own.
package nodehealth
