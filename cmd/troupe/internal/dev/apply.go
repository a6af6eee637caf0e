package dev

import (
	"fmt"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// applyFile applies Options.File, if set, as the administrator and prints the changes.
func (c *cluster) applyFile(n Node) error {
	if c.options.File.Path == "" {
		return nil
	}
	settings := map[string]string{"bootstrap.servers": n.kafkaAddress()}
	if s := c.options.Secure; s != nil { // The protocol selects the settings that apply.
		settings["security.protocol"], settings["ssl.ca.location"] = s.options.Protocol(), s.path(caFile)
		settings["sasl.username"], settings["sasl.password"] = s.users[0].Name, s.users[0].Password
	}
	output, err := c.options.File.Apply(c.context, cli.NewIsolatedTool("dev", settings))
	c.out.print(output)
	if err != nil {
		return fmt.Errorf("apply %s: %w", c.options.File.Path, err)
	}
	return nil
}
