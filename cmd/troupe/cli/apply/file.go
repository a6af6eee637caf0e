package apply

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/acls"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/security"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/textfile"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const maxFileBytes = 16 << 20

// file is the desired state. A nil section is absent from the input.
type file struct {
	Topics []topic
	Users  []user
	ACLs   []security.ACLSpec
	Quotas []security.QuotaSpec

	acls    []acls.ACL // expanded from ACLs; may contain duplicates
	quotas  security.QuotaSet
	text    []byte
	version version
}

type topic struct {
	Name       string
	Partitions *int32 // nil selects the default, or retains the current count
	Replicas   *int16
	Configs    map[string]*string
}

type user struct {
	Name         string
	PasswordFile *string   `yaml:"passwordFile"`
	PasswordEnv  *string   `yaml:"passwordEnv"`
	Inline       yaml.Node `yaml:"password"` // decoded only to reject it with a remedy

	password string // empty if the file does not manage the password
}

// loadFile reads and validates the named file, or in if name is "-", and reads its passwords.
func loadFile(name string, in io.Reader) (*file, error) {
	f := &file{quotas: security.QuotaSet{}}
	text, err := cli.ReadInput(name, in, maxFileBytes)
	if err == nil {
		f.text = text
		err = f.decode(text)
	}
	if err == nil {
		err = f.resolve(filepath.Dir(name))
	}

	if err != nil {
		return nil, cli.Usagef("%s: %s", cli.IfElse(name == "-", "standard input", name),
			cli.EscapeControlChars([]byte(err.Error())))
	}
	return f, nil
}

// quotedValue matches the input that the YAML decoder quotes in errors, which may be a password.
var quotedValue = regexp.MustCompile("(?s) `.*?` into")

// decode rejects unknown fields and extra documents, because pruning would delete their resources.
func (f *file) decode(text []byte) error {
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(f); err != nil && !errors.Is(err, io.EOF) {
		return errors.New(quotedValue.ReplaceAllString(err.Error(), " into"))
	}

	if f.Topics == nil && f.Users == nil && f.ACLs == nil && f.Quotas == nil {
		return errors.New("expected at least one of the sections topics, users, acls and quotas")
	}
	if !errors.Is(d.Decode(new(any)), io.EOF) {
		return errors.New("expected a single YAML document")
	}

	var sections map[string]yaml.Node
	errs := []error{yaml.Unmarshal(text, &sections)}
	for _, name := range slices.Sorted(maps.Keys(sections)) {
		errs = append(errs, checkValues(new(sections[name])))
	}
	return errors.Join(errs...)
}

var leadingZero = regexp.MustCompile(`^\+?0[\d_]`)

// checkValues rejects the values in n that the decoder would drop or round. A dropped value can
// extend an ACL or a quota to all clients.
func checkValues(n *yaml.Node) error {
	for i, value := range n.Content {
		name := "an entry"
		isMappingValue := n.Kind == yaml.MappingNode && i%2 == 1 // Content alternates keys and values.
		if isMappingValue {
			name = n.Content[i-1].Value
		}

		isCount := name == "partitions" || name == "replicas"
		switch tag := value.ShortTag(); {
		case tag == "!!null":
			return fmt.Errorf("line %d: %s has no value", value.Line, name)
		case isCount && leadingZero.MatchString(value.Value):
			return fmt.Errorf("line %d: %s has a leading zero, which means octal in YAML: remove it", value.Line, name)
		case isCount && tag == "!!float":
			return fmt.Errorf("line %d: %s must be an integer", value.Line, name)
		}

		if err := checkValues(value); err != nil {
			return err
		}
	}
	return nil
}

// resolve validates all entries and sets the derived fields. Password files are relative to dir.
func (f *file) resolve(dir string) error {
	var errs []error
	check := func(section string, i int, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s entry %d: %w", section, i+1, err))
		}
	}

	seen := map[[2]string]string{}
	checkUnique := func(section string, i int, name, key string) {
		if earlier, ok := seen[[2]string{section, key}]; ok {
			check(section, i, fmt.Errorf("duplicate name: %q collides with %q", name, earlier))
		}
		seen[[2]string{section, key}] = name
	}

	for i, t := range f.Topics {
		// A validate-only request detects collisions only with existing topics.
		checkUnique("topics", i, t.Name, strings.ReplaceAll(t.Name, ".", "_"))
		check("topics", i, t.validate())
		check("topics", i, t.convertUnits())
	}
	for i := range f.Users {
		checkUnique("users", i, f.Users[i].Name, f.Users[i].Name)
		check("users", i, f.Users[i].resolve(dir))
	}
	for i, spec := range f.ACLs {
		check("acls", i, f.addACLs(spec))
	}
	for i, spec := range f.Quotas {
		check("quotas", i, f.quotas.AddSpec(spec))
	}
	return errors.Join(errs...)
}

func (t topic) validate() error {
	if err := metadata.ValidateTopicName(t.Name); err != nil {
		return err
	}
	invalidPartitions := t.Partitions != nil && *t.Partitions < 1
	invalidReplicas := t.Replicas != nil && *t.Replicas < 1
	if invalidPartitions || invalidReplicas {
		return errors.New("partitions and replicas must be at least 1: omit them to use the defaults")
	}
	return nil
}

// convertUnits replaces values such as 7d with plain numbers. The plan compares them with the
// cluster's values, both to find differences and to detect a shorter retention.
func (t topic) convertUnits() error {
	for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
		if t.Configs[name] == nil {
			return fmt.Errorf("%s has no value", name)
		}
		value, err := configdef.ConvertUnits(name, *t.Configs[name])
		if err != nil {
			return err
		}
		t.Configs[name] = &value
	}
	return nil
}

// resolve validates u and reads its password. Errors omit the variable name and the path, which may
// be a misplaced password.
func (u *user) resolve(dir string) error {
	switch {
	case u.Name == "" || len(u.Name) > metadata.MaxUserBytes:
		return fmt.Errorf("name must have 1 to %d bytes", metadata.MaxUserBytes)
	case !u.Inline.IsZero():
		return errors.New("the file must not contain passwords: use passwordFile or passwordEnv")
	case u.PasswordFile != nil && u.PasswordEnv != nil:
		return errors.New("specify either passwordFile or passwordEnv")
	case u.PasswordEnv != nil:
		u.password = os.Getenv(*u.PasswordEnv)
	case u.PasswordFile != nil:
		path := cli.IfElse(filepath.IsAbs(*u.PasswordFile), "", dir+string(filepath.Separator)) + *u.PasswordFile
		text, err := cli.ReadInput(path, nil, maxFileBytes)
		if pathErr, ok := errors.AsType[*os.PathError](err); ok {
			err = pathErr.Err
		}
		if err != nil {
			return fmt.Errorf("cannot read the passwordFile of %q: %w", u.Name, err)
		}
		u.password = textfile.Secret(text)
	default:
		return nil
	}

	if u.password == "" {
		return fmt.Errorf("the password of %q is empty: check its file or environment variable", u.Name)
	}
	return nil
}

// addACLs applies the broker's validation locally, because CreateAcls has no validate-only mode.
func (f *file) addACLs(spec security.ACLSpec) error {
	if spec.Hosts != nil && len(spec.Hosts) == 0 {
		return errors.New("hosts is empty: list an address, or omit the field to select all addresses")
	}

	if err := cmp.Or(checkUnsplit(spec.Allow), checkUnsplit(spec.Deny), checkUnsplit(spec.Users)); err != nil {
		return err
	}

	all, err := spec.ACLs()
	if err != nil {
		return err
	}
	for _, a := range all {
		if err := authz.CheckACL(toMetadataACL(a)); err != nil {
			return err
		}
	}

	if len(f.acls)+len(all) > metadata.MaxACLs {
		return fmt.Errorf("the file expands to more than %d ACLs: use prefixed patterns", metadata.MaxACLs)
	}
	f.acls = append(f.acls, all...)
	return nil
}

// singleAttribute matches one attribute of a distinguished name, and captures the principal type,
// if any, and the attribute type.
var singleAttribute = regexp.MustCompile(`^(\w+:)?([\w.]+)=[^,]*$`)

// checkUnsplit rejects a name that YAML has split at its commas, as in [User:CN=bob,O=Acme]. It
// inspects the values instead of their quotes, because Helm quotes the parts when it renders them.
func checkUnsplit(names []string) error {
	for i := 1; i < len(names); i++ {
		first, next := singleAttribute.FindStringSubmatch(names[i-1]), singleAttribute.FindStringSubmatch(names[i])
		continuesName := first != nil && next != nil && next[1] == "" && next[2] != first[2]
		endsInEscape := first != nil && strings.HasSuffix(names[i-1], `\`)
		if continuesName || endsInEscape {
			return fmt.Errorf("%q and %q look like parts of one name: put quotes around a name that contains commas, "+
				"or write User: before each separate name", names[i-1], names[i])
		}
	}
	return nil
}

// checkPrune requires a section for each pruned kind, so that the wrong file deletes nothing.
func (f *file) checkPrune(kinds []string) error {
	hasSection := map[string]bool{
		"topics": f.Topics != nil, "configs": f.Topics != nil, "users": f.Users != nil, "acls": f.ACLs != nil,
		"quotas": f.Quotas != nil,
	}

	for _, kind := range kinds {
		if present, known := hasSection[kind]; !known {
			return cli.Usagef("--prune accepts topics, configs, users, acls and quotas, got %q", kind)
		} else if !present {
			return cli.Usagef("--prune %s requires its section in the file; write [] for an empty section", kind)
		}
	}
	return nil
}
