package cli

import (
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
)

// profiles is the file of all profiles: for each name the settings of a cluster.
type profiles struct {
	Current  string              `yaml:"current,omitempty"`
	Profiles map[string]settings `yaml:"profiles"`
}

// profilesFile is where they are kept, for their owner alone: there are passwords in it.
func profilesFile() (string, error) {
	if file := os.Getenv("TROUPE_PROFILES"); file != "" {
		return file, nil
	}
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "troupe", "profiles.yaml"), err
}

// load reads the file; without one there are no profiles.
func (p *profiles) load() error {
	file, err := profilesFile()
	if err != nil {
		return nil // no home, no profiles
	}
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := yaml.Unmarshal(text, p); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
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
	if err := os.WriteFile(file+".new", text, 0o600); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

// profile takes the settings of a profile; of the current one without a name.
func (s settings) profile(name string) error {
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
		return fmt.Errorf("there is no profile %q: `troupe profile set %s bootstrap.servers=host:port` makes it", name, name)
	}
	maps.Copy(s, p)
	return nil
}

// Profiles is the command: all but the connection's flags.
func (t *Tool) Profiles() *cobra.Command {
	c := &cobra.Command{
		Use: "profile", Short: "Name clusters: addresses and credentials that other commands use",
		Long: "A profile is the settings of a connection under a name. --profile, TROUPE_PROFILE or `troupe profile use` chooses one; a single\n" +
			"setting is given by -X name=value or its variable, which win over the profile.\n\nSettings:\n" + settingsHelp(),
		Example: `  troupe profile set prod bootstrap.servers=a.example:9092 security.protocol=SASL_SSL sasl.username=alice
  troupe profile use prod
  TROUPE_X_SASL_PASSWORD=… troupe topic list`,
	}
	c.AddCommand(profileList(), profileSet(), profileUse(), profileRename(), profileDelete())
	return c
}

func settingsHelp() string {
	var b strings.Builder
	for _, k := range known {
		fmt.Fprintf(&b, "  %-36s %s\n", k.name, k.doc)
	}
	return b.String() + "As a variable: TROUPE_X_ and the name in capitals, such as " + known[len(known)-1].variable() + "."
}

type profileRow struct {
	Name     string   `json:"name"`
	Current  bool     `json:"current"`
	Settings []string `json:"settings"`
}

func profileList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "All profiles, without their secrets", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var all profiles
			if err := all.load(); err != nil {
				return err
			}
			var rows []profileRow
			for _, name := range slices.Sorted(maps.Keys(all.Profiles)) {
				row := profileRow{Name: name, Current: name == all.Current}
				for _, k := range slices.Sorted(maps.Keys(all.Profiles[name])) {
					row.Settings = append(row.Settings, k+"="+shown(k, all.Profiles[name][k]))
				}
				rows = append(rows, row)
			}
			return NewPrinter(c, "text").Rows(rows)
		},
	}
}

func profileSet() *cobra.Command {
	return &cobra.Command{
		Use: "set NAME SETTING=VALUE…", Short: "Make a profile, or change settings of one; an empty value takes one away", Args: cobra.MinimumNArgs(2),
		Example: "  troupe profile set local bootstrap.servers=127.0.0.1:9092",
		RunE: func(c *cobra.Command, args []string) error {
			return changeProfiles(func(all *profiles) error {
				s := all.Profiles[args[0]]
				if s == nil {
					s = settings{}
					all.Profiles[args[0]] = s
				}
				if err := s.pairs(args[1:]); err != nil {
					return err
				}
				maps.DeleteFunc(s, func(_, v string) bool { return v == "" })
				return nil
			})
		},
	}
}

func profileUse() *cobra.Command {
	return &cobra.Command{
		Use: "use NAME", Short: "Make a profile the one that counts when none is named", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return changeProfiles(func(all *profiles) error {
				if _, ok := all.Profiles[args[0]]; !ok {
					return fmt.Errorf("there is no profile %q: `troupe profile list` shows all", args[0])
				}
				all.Current = args[0]
				return nil
			})
		},
	}
}

func profileRename() *cobra.Command {
	return &cobra.Command{
		Use: "rename NAME NEW", Aliases: []string{"mv"}, Short: "Give a profile another name", Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			return changeProfiles(func(all *profiles) error { return all.rename(args[0], args[1]) })
		},
	}
}

// rename takes no name that another profile has: its passwords would be lost.
func (p *profiles) rename(name, to string) error {
	s, ok := p.Profiles[name]
	if !ok {
		return fmt.Errorf("there is no profile %q: `troupe profile list` shows all", name)
	}
	if _, taken := p.Profiles[to]; taken || to == "" {
		return fmt.Errorf("%q is no name that is free: choose another, `troupe profile list` shows those that are taken", to)
	}
	delete(p.Profiles, name)
	p.Profiles[to] = s
	if p.Current == name {
		p.Current = to
	}
	return nil
}

func profileDelete() *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Aliases: []string{"rm"}, Short: "Forget a profile", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return changeProfiles(func(all *profiles) error {
				if _, ok := all.Profiles[args[0]]; !ok {
					return fmt.Errorf("there is no profile %q: `troupe profile list` shows all", args[0])
				}
				delete(all.Profiles, args[0])
				if all.Current == args[0] {
					all.Current = ""
				}
				return nil
			})
		},
	}
}

// changeProfiles changes the file, unless the change is refused.
func changeProfiles(change func(*profiles) error) error {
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
