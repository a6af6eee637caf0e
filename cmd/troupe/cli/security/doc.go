// Package security says who may do what, and how much of it: users, tokens, ACLs and quotas.
package security
