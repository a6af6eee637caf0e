// Package registry tests the built-in schema registry on real clusters.
package registry
