package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/yamldoc"
	"github.com/troupe-mq/troupe/protocol/shell"
	"github.com/troupe-mq/troupe/protocol/textfile"
)

// profiles is the content of the profiles file: connection settings by profile name.
type profiles struct {
	Current  string              `yaml:"current,omitempty"`
	Profiles map[string]settings `yaml:"profiles"`
}

// profilesFile returns the path of the profiles file. The file can contain passwords, so only its
// owner may read it.
func profilesFile() (string, error) {
	if file := os.Getenv("TROUPE_PROFILES"); file != "" {
		return file, nil
	}
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "troupe", "profiles.yaml"), err
}

// load reads the profiles file. A missing file is treated as empty.
func (p *profiles) load() error {
	file, err := profilesFile()
	if err != nil {
		return nil // No configuration directory is available.
	}

	text, err := textfile.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := yamldoc.Unmarshal(text, p); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}

	// Adding each setting again rejects unknown names and replaces aliases.
	for name, s := range p.Profiles {
		for k, v := range s {
			delete(s, k)
			if err := s.add(k, v); err != nil {
				return fmt.Errorf("%s: profile %s: %w", file, name, err)
			}
		}
	}
	return nil
}

func (p *profiles) save() error {
	file, err := profilesFile()
	if err != nil {
		return err
	}
	text, err := yaml.Marshal(p)
	if err != nil {
		return err
	}

	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}

	// Renaming a complete file preserves the existing profiles if the write is interrupted.
	if err := os.WriteFile(file+".new", text, 0o600); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

// applyProfile copies the named profile into s. An empty name selects the current profile.
func (s settings) applyProfile(name string) error {
	var all profiles
	if err := all.load(); err != nil {
		return err
	}

	named := name != ""
	if !named {
		name = all.Current
	}
	p, ok := all.Profiles[name]
	if !ok && named {
		return fmt.Errorf("profile %q not found: create it with `%s bootstrap.servers=host:port`",
			name, shell.Command("troupe profile set", name))
	}

	maps.Copy(s, p)
	return nil
}

// ProfileCommand returns `troupe profile`, which takes no connection flags.
func (t *Tool) ProfileCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "profile", Short: "Manage connection profiles (broker addresses and credentials)",
		Long: "Manage named sets of connection settings. Select a profile with --profile, " +
			"TROUPE_PROFILE or `troupe profile use`.\n" +
			"Override individual settings with -X name=value or environment variables.\n" +
			"With --profile, a variable that changes an address is an error.\n\n" +
			"Settings:\n" + settingsHelp(),
		Example: `  troupe profile set prod bootstrap.servers=a.example:9092 security.protocol=SASL_SSL sasl.username=alice
  troupe profile use prod
  TROUPE_X_SASL_PASSWORD=… troupe topic list
  troupe profile set prod sasl.password.file=alice.password
  troupe cluster status`,
	}
	c.AddCommand(profileListCommand(), profileSetCommand(), profileUseCommand(), profileRenameCommand(),
		profileDeleteCommand())
	return c
}

func settingsHelp() string {
	var b strings.Builder
	for _, k := range knownSettings {
		fmt.Fprintf(&b, "  %-36s %s\n", k.name, k.doc)
	}
	return b.String() + "Environment variables use the prefix TROUPE_X_ and the uppercase name, such as " +
		knownSettings[len(knownSettings)-1].envVar() + "."
}

type profileRow struct {
	Name     string   `json:"name"`
	Current  bool     `json:"current"`
	Settings []string `json:"settings"`
}

func profileListCommand() *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List profiles with secrets redacted", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var all profiles
			if err := all.load(); err != nil {
				return err
			}

			current := cmp.Or(os.Getenv("TROUPE_PROFILE"), all.Current)
			var rows []profileRow
			for _, name := range slices.Sorted(maps.Keys(all.Profiles)) {
				row := profileRow{Name: name, Current: name == current}
				for _, k := range slices.Sorted(maps.Keys(all.Profiles[name])) {
					row.Settings = append(row.Settings, k+"="+redactValue(k, all.Profiles[name][k]))
				}
				rows = append(rows, row)
			}
			return NewPrinter(c, "text").PrintRows(rows)
		},
	}
}

func profileSetCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "set NAME SETTING=VALUE…",
		Short:   "Create or update a profile; an empty value removes a setting",
		Args:    cobra.MinimumNArgs(2),
		Example: "  troupe profile set local bootstrap.servers=127.0.0.1:9092",
		RunE: func(c *cobra.Command, args []string) error {
			return updateProfiles(func(all *profiles) error {
				s := all.Profiles[args[0]]
				if s == nil && strings.Contains(args[0], "=") { // rpk changes the current profile.
					return Usagef("the profile's name must precede the settings: %s", c.UseLine())
				}
				if s == nil {
					s = settings{}
					all.Profiles[args[0]] = s
				}

				changes := settings{}
				if err := changes.addPairs(args[1:]); err != nil {
					return err
				}
				if err := changes.resolvePaths(); err != nil {
					return err
				}

				if changes["sasl.password.file"] != "" {
					delete(s, "sasl.password") // It would take precedence over the file.
				}
				maps.Copy(s, changes)

				if all.Current != args[0] && os.Getenv("TROUPE_PROFILE") != args[0] {
					c.PrintErrf("to select this profile, run `%s`\n", shell.Command("troupe profile use", args[0]))
				}
				maps.DeleteFunc(s, func(_, v string) bool { return v == "" })
				return nil
			})
		},
	}
}

// resolvePaths converts file paths to absolute paths, so that a profile works in any directory.
func (s settings) resolvePaths() (err error) {
	for _, name := range pathSettings {
		if s[name] == "" || strings.HasPrefix(s[name], "${") { // a config provider placeholder
			continue
		}
		if s[name], err = filepath.Abs(s[name]); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func profileUseCommand() *cobra.Command {
	return &cobra.Command{
		Use: "use NAME", Short: "Set the default profile", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return updateProfiles(func(all *profiles) error {
				if _, ok := all.Profiles[args[0]]; !ok {
					return fmt.Errorf("profile %q not found: see `troupe profile list`", args[0])
				}
				all.Current = args[0]
				return nil
			})
		},
	}
}

func profileRenameCommand() *cobra.Command {
	return &cobra.Command{
		Use: "rename NAME NEW", Aliases: []string{"mv"}, Short: "Rename a profile", Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			return updateProfiles(func(all *profiles) error { return all.rename(args[0], args[1]) })
		},
	}
}

// rename renames a profile. It never overwrites another profile, which would lose its credentials.
func (p *profiles) rename(name, to string) error {
	s, ok := p.Profiles[name]
	if !ok {
		return fmt.Errorf("profile %q not found: see `troupe profile list`", name)
	}
	if _, taken := p.Profiles[to]; taken || to == "" {
		return fmt.Errorf("profile name %q is empty or already in use: see `troupe profile list`", to)
	}

	delete(p.Profiles, name)
	p.Profiles[to] = s
	if p.Current == name {
		p.Current = to
	}
	return nil
}

func profileDeleteCommand() *cobra.Command {
	var a Approval
	c := &cobra.Command{
		Use: "delete NAME", Aliases: []string{"rm"}, Short: "Delete a profile", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return updateProfiles(func(all *profiles) error {
				if _, ok := all.Profiles[args[0]]; !ok {
					return fmt.Errorf("profile %q not found: see `troupe profile list`", args[0])
				}
				if a.PlanOnly() {
					fmt.Fprintf(c.OutOrStdout(), "profile %s would be deleted with its credentials\n", args[0])
					return a.FinishPlan()
				}

				delete(all.Profiles, args[0])
				if all.Current == args[0] {
					all.Current = ""
				}
				return nil
			})
		},
	}
	a.AddFlags(c)
	return c
}

// updateProfiles loads the profiles, applies change and saves the result if change succeeds.
func updateProfiles(change func(*profiles) error) error {
	var all profiles
	if err := all.load(); err != nil {
		return err
	}
	if all.Profiles == nil {
		all.Profiles = map[string]settings{}
	}

	if err := change(&all); err != nil {
		return err
	}
	if err := all.save(); err != nil {
		return Failure{err}
	}
	return nil
}
