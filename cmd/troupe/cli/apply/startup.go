package apply

import (
	"context"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// FileEnv is the environment variable that supplies the default of --apply.
const FileEnv = "TROUPE_APPLY"

// Startup applies a file for a command that starts a cluster. It never prunes, because a node can
// restart with an outdated file.
type Startup struct {
	Path  string // empty if no file is configured
	allow []string
}

// AddFlags adds --apply and --apply-allow to c.
func (s *Startup) AddFlags(c *cobra.Command) {
	c.Flags().StringVar(&s.Path, "apply", os.Getenv(FileEnv),
		"file to apply before reporting readiness (env TROUPE_APPLY; see troupe apply --help)")
	c.Flags().StringSliceVar(&s.allow, "apply-allow",
		strings.Fields(strings.ReplaceAll(os.Getenv("TROUPE_APPLY_ALLOW"), ",", " ")),
		"risks to accept for --apply: data-loss, access-loss, access-gain, lockout (env TROUPE_APPLY_ALLOW)")
}

// Check validates the flags and the file, if any, without a cluster.
func (s *Startup) Check() error {
	if s.Path == "" {
		return nil
	}
	_, _, err := s.load()
	return err
}

func (s *Startup) load() (*applier, *file, error) {
	if s.Path == "-" {
		return nil, nil, cli.Usagef("--apply requires a file instead of standard input")
	}
	a := &applier{path: s.Path, allow: s.allow, allowFlag: "--apply-allow"}
	f, err := a.load(nil)
	return a, f, err
}

// Apply reads the file and makes one attempt to apply it. It returns the output of `troupe apply`,
// also after an error.
func (s *Startup) Apply(ctx context.Context, t *cli.Tool, opts ...kgo.Opt) (output string, err error) {
	a, f, err := s.load()
	if err != nil {
		return "", err
	}
	a.tool, a.clientOpts = t, opts
	var text strings.Builder
	streams := &cobra.Command{}
	streams.SetOut(&text)
	streams.SetErr(&text)
	err = a.run(ctx, streams, "text", f)
	return text.String(), err
}
