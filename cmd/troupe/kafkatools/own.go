package kafkatools

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli/commands"
)

// own runs one of the project's own commands on the script's cluster. Its answer is read into what
// is given; into nil it goes to the script's output as it is. Names that others chose come last,
// behind a "--".
func (s *script) own(c *cobra.Command, answer any, args ...string) error {
	set, err := s.Connection()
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
	if answer != nil {
		root.SetOut(&out)
		flags = append(flags, "--format", "json")
	}
	root.SetArgs(slices.Insert(args, slices.Index(args, "--"), flags...))
	err = root.ExecuteContext(c.Context())
	if answer != nil && out.Len() > 0 {
		if wrong := json.Unmarshal(out.Bytes(), answer); wrong != nil {
			return wrong
		}
	}
	return err
}
