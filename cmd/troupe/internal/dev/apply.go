package dev

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

const (
	// PendingFileEnv passes the digest of Options.File to the nodes. Until the history FileHistory
	// contains it, they serve only clients whose ID starts with the digest.
	PendingFileEnv = "_TROUPE_PENDING_FILE"
	// FileHistory is the name of the cluster's apply.History.
	FileHistory = "dev"
)

// loadFile reads Options.File, if set. It rejects passwords for the generated users, because the
// printed credentials and the client configuration files would be invalid.
func (c *cluster) loadFile() (err error) {
	if c.options.File.Path == "" {
		return nil
	}

	c.file, err = c.options.File.Load()
	s := c.options.Secure
	if err != nil || s == nil || !s.options.SASL {
		return err
	}

	for _, u := range s.users {
		if c.file.SetsPassword(u.Name) {
			return fmt.Errorf("apply %s: troupe dev generates the password of %q: use another name, or omit the "+
				"password", c.options.File.Path, u.Name)
		}
	}
	return nil
}

// applyFile applies the file as the administrator, unless it is unchanged, and prints the changes.
func (c *cluster) applyFile(n Node) error {
	settings := map[string]string{"bootstrap.servers": n.kafkaAddress()}
	if s := c.options.Secure; s != nil { // The protocol selects the settings that apply.
		settings["security.protocol"] = s.options.Protocol()
		settings["ssl.ca.location"] = s.path(caFile)
		settings["sasl.username"] = s.users[0].Name
		settings["sasl.password"] = s.users[0].Password
	}

	tool := cli.NewIsolatedTool("dev", settings)
	output, err := c.file.Apply(c.context, tool, FileHistory, kgo.ClientID(c.file.Digest()))
	c.out.print(output)
	if err != nil {
		return fmt.Errorf("apply %s: %w", c.options.File.Path, err)
	}
	return nil
}
