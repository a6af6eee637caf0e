package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/acls"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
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
		"file to apply once before serving clients (env TROUPE_APPLY; see troupe apply --help)")
	c.Flags().StringSliceVar(&s.allow, "apply-allow",
		strings.Fields(strings.ReplaceAll(os.Getenv("TROUPE_APPLY_ALLOW"), ",", " ")),
		"risks to accept for --apply: data-loss, access-loss, access-gain, lockout (env TROUPE_APPLY_ALLOW)")
}

// Check validates the flags and the file, if any, without a cluster.
func (s *Startup) Check() error {
	if s.Path == "" {
		return nil
	}
	_, err := s.Load()
	return err
}

// StartupFile is the validated content of a Startup's file.
type StartupFile struct {
	applier applier
	file    *file
}

// Load reads and validates the file and its passwords.
func (s *Startup) Load() (*StartupFile, error) {
	if s.Path == "-" {
		return nil, cli.Usagef("--apply requires a file instead of standard input")
	}
	a := applier{path: s.Path, allow: s.allow, allowFlag: "--apply-allow", atStartup: true}
	f, err := a.load(nil)
	if err != nil {
		return nil, err
	}

	if err := f.checkTopicConfigs(); err != nil {
		return nil, cli.Usagef("%s: %s", s.Path, cli.EscapeControlChars([]byte(err.Error())))
	}
	return &StartupFile{applier: a, file: f}, nil
}

// checkTopicConfigs parses the topic settings as the broker of this build does. `troupe apply`
// leaves that to the cluster, which can be of another version.
func (f *file) checkTopicConfigs() error {
	var errs []error
	for _, t := range f.Topics {
		for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
			if _, err := configdef.ParseTopic(name, *t.Configs[name]); err != nil {
				errs = append(errs, fmt.Errorf("topic %s: %w", t.Name, err))
			}
		}
	}
	return errors.Join(errs...)
}

// HasMissingACLs reports whether the file declares an ACL that is not in existing, which may be
// nil.
func (s *StartupFile) HasMissingACLs(existing *metadata.ACLs) bool {
	exists := make(map[metadata.ACL]bool)
	for _, a := range existing.All() {
		exists[a] = true
	}
	return slices.ContainsFunc(s.file.acls, func(a acls.ACL) bool { return !exists[toMetadataACL(a)] })
}

// DeclaresTopic reports whether the file lists the named topic.
func (s *StartupFile) DeclaresTopic(name string) bool {
	return slices.ContainsFunc(s.file.Topics, func(t topic) bool { return t.Name == name })
}

// Digest identifies the file's text in a History.
func (s *StartupFile) Digest() string { return s.file.version.text }

// SetsPassword reports whether the file specifies a password for the named user.
func (s *StartupFile) SetsPassword(name string) bool {
	return slices.ContainsFunc(s.file.Users, func(u user) bool { return u.Name == name && u.password != "" })
}

// ErrDiffers is returned by Compare if applying the file would change the cluster.
var ErrDiffers = errors.New("the cluster differs from the file")

// Compare is like Apply, but changes nothing. If it returns ErrDiffers, output lists the differences.
func (s *StartupFile) Compare(ctx context.Context, t *cli.Tool, opts ...kgo.Opt) (output string, err error) {
	readOnly := *s
	readOnly.applier.compareOnly = true
	return readOnly.Apply(ctx, t, "", opts...)
}

// Apply makes one attempt to apply the file. ifChanged is the value of --if-changed, or empty. It
// returns the output of `troupe apply`, also after an error.
func (s *StartupFile) Apply(
	ctx context.Context, t *cli.Tool, ifChanged string, opts ...kgo.Opt,
) (output string, err error) {
	a := s.applier
	a.tool = t
	a.clientOpts = opts
	a.ifChanged = ifChanged

	var text strings.Builder
	streams := &cobra.Command{}
	streams.SetOut(&text)
	streams.SetErr(&text)

	err = a.run(ctx, streams, "text", s.file)
	return text.String(), err
}
