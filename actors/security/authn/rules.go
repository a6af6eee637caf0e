package authn

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// rules map certificate subjects to user names (ssl.principal.mapping.rules).
type rules []rule

// rule is RULE:pattern/replacement/[L|U], or DEFAULT with a nil pattern.
type rule struct {
	pattern     *regexp.Regexp
	anchored    *regexp.Regexp // pattern anchored to the entire subject
	replacement string         // in regexp.Expand syntax
	convertCase func(string) string
}

// rulePattern matches the first rule of a list. Slashes within a rule's parts are
// backslash-escaped.
var rulePattern = regexp.MustCompile(`^\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,\s*|$)`)

func parseRules(setting string) (all rules, err error) {
	if strings.TrimSpace(setting) == "" {
		setting = "DEFAULT"
	}
	for rest := setting; rest != ""; {
		m := rulePattern.FindStringSubmatch(rest)
		if m == nil {
			return nil, fmt.Errorf(
				"ssl.principal.mapping.rules: %q is neither DEFAULT nor RULE:pattern/replacement/[L|U]", rest)
		}
		rest = rest[len(m[0]):]
		if m[1] != "" {
			all = append(all, rule{})
			continue
		}
		r := rule{convertCase: map[string]func(string) string{"L": strings.ToLower, "U": strings.ToUpper}[m[4]]}
		if r.pattern, err = regexp.Compile(m[2]); err == nil {
			r.anchored, err = regexp.Compile(`\A(?:` + m[2] + `)\z`)
		}
		if err != nil {
			return nil, fmt.Errorf("ssl.principal.mapping.rules: invalid pattern %q (%w): Java's look-around and "+
				"back-references are not supported", m[2], err)
		}
		r.replacement = convertJavaReplacement(m[3], r.pattern.NumSubexp())
		all = append(all, r)
	}
	return all, nil
}

// convertJavaReplacement converts a Java replacement string, with $1 and \$, to regexp.Expand
// syntax. A reference consumes the longest digit sequence that names a group.
func convertJavaReplacement(java string, groups int) string {
	var b strings.Builder
	for i := 0; i < len(java); i++ {
		switch c := java[i]; {
		case c == '\\' && i+1 < len(java):
			i++
			b.WriteString(strings.ReplaceAll(java[i:i+1], "$", "$$"))
		case c == '$':
			n, end := 0, i+1
			for end < len(java) && java[end] >= '0' && java[end] <= '9' &&
				(end == i+1 || n*10+int(java[end]-'0') <= groups) {
				n = n*10 + int(java[end]-'0')
				end++
			}
			if end == i+1 || n > groups {
				b.WriteString("$$") // as in Kafka, an invalid group reference is literal text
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

var errNoRule = errors.New("no rule in ssl.principal.mapping.rules matches the certificate subject")

// apply maps a subject to a user name with the first matching rule, or returns errNoRule.
func (all rules) apply(name string) (string, error) {
	for _, r := range all {
		if r.pattern == nil {
			return name, nil
		}
		if !r.anchored.MatchString(name) {
			continue
		}
		user := r.pattern.ReplaceAllString(name, r.replacement)
		if r.convertCase != nil {
			user = r.convertCase(user)
		}
		return user, nil
	}
	return "", errNoRule
}
