package kafkatools

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli/commands"
)

// runNativeCommand runs a troupe command in process with the script's connection settings. It
// decodes the JSON output into resp or, if resp is nil, passes the output through. args must
// contain "--" before any user-supplied names.
func (s *script) runNativeCommand(c *cobra.Command, resp any, args ...string) error {
	set, err := s.ConnectionSettings()
	if err != nil {
		return err
	}
	var flags []string
	for _, pair := range set {
		flags = append(flags, "-X", pair)
	}
	if s.Servers != "" {
		flags = append(flags, "--brokers", s.Servers)
	}
	if s.timeout > 0 {
		flags = append(flags, "--timeout", fmt.Sprintf("%dms", s.timeout))
	}
	root := &cobra.Command{SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(commands.All(s.Version)...)
	root.SetIn(c.InOrStdin())
	root.SetOut(c.OutOrStdout())
	root.SetErr(c.ErrOrStderr())
	var out bytes.Buffer
	if resp != nil {
		root.SetOut(&out)
		flags = append(flags, "--format", "json")
	}
	root.SetArgs(slices.Insert(args, slices.Index(args, "--"), flags...))
	err = root.ExecuteContext(c.Context())
	if resp != nil && out.Len() > 0 {
		if decodeErr := json.Unmarshal(out.Bytes(), resp); decodeErr != nil {
			return decodeErr
		}
	}
	return err
}
