// Package bundle packs what a node tells of itself into one file for whoever is to help, with other
// names for hosts, topics, groups and users: the same name is the same everywhere in the file.
package bundle
