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
		isDefault := m[1] != ""
		if isDefault {
			all = append(all, rule{})
			continue
		}

		pattern, replacement, caseFlag := m[2], m[3], m[4]
		var r rule
		switch caseFlag {
		case "L":
			r.convertCase = strings.ToLower
		case "U":
			r.convertCase = strings.ToUpper
		}

		if r.pattern, err = regexp.Compile(pattern); err == nil {
			r.anchored, err = regexp.Compile(`\A(?:` + pattern + `)\z`)
		}
		if err != nil {
			return nil, fmt.Errorf("ssl.principal.mapping.rules: invalid pattern %q (%w): Java's look-around and "+
				"back-references are not supported", pattern, err)
		}

		if r.replacement, err = convertJavaReplacement(replacement, r.pattern); err != nil {
			return nil, fmt.Errorf("ssl.principal.mapping.rules: invalid replacement %q: %w", replacement, err)
		}
		all = append(all, r)
	}
	return all, nil
}

// javaReplacementToken matches an escape or a group reference in a Java replacement string.
var javaReplacementToken = regexp.MustCompile(`\\.|\$(\{\w+\}|\d*)`)

// convertJavaReplacement converts a Java replacement string, with $1, ${name} and \$, to
// regexp.Expand syntax. References that Java rejects are errors: as literal text, they would map
// all certificates to the same principal.
func convertJavaReplacement(java string, pattern *regexp.Regexp) (converted string, err error) {
	converted = javaReplacementToken.ReplaceAllStringFunc(java, func(token string) string {
		switch ref := token[1:]; {
		case token[0] == '\\':
			return strings.ReplaceAll(ref, "$", "$$")
		case strings.HasPrefix(ref, "{"):
			if n := pattern.SubexpIndex(strings.Trim(ref, "{}")); n >= 0 {
				return fmt.Sprintf("${%d}", n)
			}
		case ref != "":
			for end := len(ref); end > 0; end-- { // Use the longest number that identifies a group.
				if n, err := strconv.Atoi(ref[:end]); err == nil && n <= pattern.NumSubexp() {
					return fmt.Sprintf("${%d}%s", n, ref[end:])
				}
			}
			if pattern.NumSubexp() > 0 {
				return "$" + token // Kafka treats this reference as literal text.
			}
		}

		err = fmt.Errorf(`%s does not refer to a group: use $1, ${name}, or \$ for a dollar sign`, token)
		return ""
	})
	return converted, err
}

var errNoRule = errors.New("no rule in ssl.principal.mapping.rules matches the certificate subject")

// apply maps a subject to a user name with the first matching rule, or returns errNoRule.
func (rs rules) apply(name string) (string, error) {
	for _, r := range rs {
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
