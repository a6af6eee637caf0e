// Package security implements the commands for SCRAM users, delegation tokens, ACLs and client
// quotas.
package security
