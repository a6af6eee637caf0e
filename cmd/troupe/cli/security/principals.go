package security

import (
	"regexp"
	"strings"

	"github.com/spf13/pflag"
)

// distinguishedName matches a certificate subject in a comma-separated list. It continues after a
// comma that is escaped or precedes another attribute, such as OU=.
var distinguishedName = regexp.MustCompile(`[^,=]*=(?:\\.|, *[\w.]+=|[^,])*`)

// principalList is a list flag that does not split a name such as User:CN=bob,O=Acme. An ACL for
// its parts would match no client.
type principalList struct {
	pflag.Value
	pflag.SliceValue
}

func addPrincipalsFlag(f *pflag.FlagSet, names *[]string, flag, usage string) {
	f.StringSliceVar(names, flag, nil, usage)
	list := f.Lookup(flag)
	list.Value = principalList{Value: list.Value, SliceValue: list.Value.(pflag.SliceValue)}
	list.DefValue = "" // pflag hides the default [] only for its own types.
}

// Set implements pflag.Value. It quotes the distinguished names for pflag's CSV parser, unless the
// value already has quoted items.
func (l principalList) Set(value string) error {
	if hasQuotedItem := strings.Contains(","+value, `,"`); hasQuotedItem {
		return l.Value.Set(value)
	}

	return l.Value.Set(distinguishedName.ReplaceAllStringFunc(value, func(name string) string {
		return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
	}))
}
