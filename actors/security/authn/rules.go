package authn

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// rules make a user's name of a certificate's, by Kafka's ssl.principal.mapping.rules.
type rules []rule

// rule is RULE:pattern/replacement/[L|U], or DEFAULT with a nil pattern.
type rule struct {
	pattern     *regexp.Regexp
	whole       *regexp.Regexp // the pattern, for all of a name
	replacement string         // as regexp.Expand takes it
	change      func(string) string
}

// oneRule is a rule at the beginning of a list; a slash within its parts stands behind a backslash.
var oneRule = regexp.MustCompile(`^\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,\s*|$)`)

func parseRules(setting string) (all rules, err error) {
	if strings.TrimSpace(setting) == "" {
		setting = "DEFAULT"
	}
	for rest := setting; rest != ""; {
		m := oneRule.FindStringSubmatch(rest)
		if m == nil {
			return nil, fmt.Errorf("ssl.principal.mapping.rules: %q is neither DEFAULT nor RULE:pattern/replacement/[L|U]", rest)
		}
		rest = rest[len(m[0]):]
		if m[1] != "" {
			all = append(all, rule{})
			continue
		}
		r := rule{change: map[string]func(string) string{"L": strings.ToLower, "U": strings.ToUpper}[m[4]]}
		if r.pattern, err = regexp.Compile(m[2]); err == nil {
			r.whole, err = regexp.Compile(`\A(?:` + m[2] + `)\z`)
		}
		if err != nil {
			return nil, fmt.Errorf("ssl.principal.mapping.rules: %q cannot be used (%w): look-around and back-references, which Java has, are not understood", m[2], err)
		}
		r.replacement = expandable(m[3], r.pattern.NumSubexp())
		all = append(all, r)
	}
	return all, nil
}

// expandable makes of Java's replacement, with $1 and \$, one for regexp.Expand. Of the digits
// behind a dollar those count that name a group.
func expandable(java string, groups int) string {
	var b strings.Builder
	for i := 0; i < len(java); i++ {
		switch c := java[i]; {
		case c == '\\' && i+1 < len(java):
			i++
			b.WriteString(strings.ReplaceAll(java[i:i+1], "$", "$$"))
		case c == '$':
			n, end := 0, i+1
			for end < len(java) && java[end] >= '0' && java[end] <= '9' && (end == i+1 || n*10+int(java[end]-'0') <= groups) {
				n = n*10 + int(java[end]-'0')
				end++
			}
			if end == i+1 || n > groups {
				b.WriteString("$$") // as Kafka: what names no group is text
				continue
			}
			b.WriteString("${" + strconv.Itoa(n) + "}")
			i = end - 1
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

var errNoRule = errors.New("no rule of ssl.principal.mapping.rules is for the certificate's name")

// apply returns the user's name for a certificate's.
func (all rules) apply(name string) (string, error) {
	for _, r := range all {
		if r.pattern == nil {
			return name, nil
		}
		if !r.whole.MatchString(name) {
			continue
		}
		user := r.pattern.ReplaceAllString(name, r.replacement)
		if r.change != nil {
			user = r.change(user)
		}
		return user, nil
	}
	return "", errNoRule
}
