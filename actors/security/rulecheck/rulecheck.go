// Package rulecheck rejects ACLs and quotas that cannot match the clients or resources that their
// author meant. Such a rule is valid in Kafka's protocol, but a misspelled Deny protects nothing.
//
// Troupe's own tools check a rule before they create it. The broker and Kafka's scripts accept what
// Kafka accepts, and listing or deleting a rule is never checked.
package rulecheck

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

const wildcard = "*"

// principalTypes includes Redpanda's roles, because the CLI also manages other brokers.
var principalTypes = []string{"User", "Group", "RedpandaRole"}

// cutType splits a principal whose type is known, ignoring case and surrounding spaces. It returns
// the correct spelling of the type, and the name without surrounding spaces.
func cutType(principal string) (principalType, name string, ok bool) {
	given, name, found := strings.Cut(principal, ":")
	for _, known := range principalTypes {
		if found && strings.EqualFold(strings.TrimSpace(given), known) {
			return known, trimName(name), true
		}
	}
	return "", "", false
}

// escapedFinalSpace matches a name whose last space is part of a certificate's subject.
var escapedFinalSpace = regexp.MustCompile(`^(\\.|[^\\])*\\ $`)

// trimName removes the spaces around a user name, except an escaped space that ends a subject.
func trimName(name string) string {
	trimmed := strings.TrimSpace(name)
	spaced := trimmed + " "
	if IsDistinguishedName(trimmed) && strings.Contains(name, spaced) && escapedFinalSpace.MatchString(spaced) {
		return spaced
	}
	return trimmed
}

// Principal expands a user name to User:name. It leaves a misspelled type such as user:bob
// unchanged, so that ACL rejects it and a filter finds it.
func Principal(name string) string {
	if _, _, hasType := cutType(name); hasType {
		return name
	}
	return "User:" + name
}

// ACL returns an error with the correct spelling if a's principal, host or resource cannot match.
func ACL(a kmsg.CreateACLsRequestCreation) error {
	return cmp.Or(checkPrincipal(a.Principal), checkHost(a.Host), checkResource(a))
}

func checkPrincipal(principal string) error {
	principalType, name, hasType := cutType(principal)
	correct := principalType + ":" + name

	switch {
	case !hasType:
		return cannotMatch("principal", principal, "its type must be User or Group: write %q", "User:"+principal)
	case name == "":
		return cannotMatch("principal", principal, "it has no name: write %q for all users", "User:*")
	case strings.HasSuffix(name, wildcard) && correct != "User:*":
		return cannotMatch("principal", principal, "the only wildcard is %q: name each user or group", "User:*")
	case principal != correct:
		return cannotMatch("principal", principal, "case and spaces matter: write %q", correct)
	case principalType == "User":
		return checkDistinguishedName("principal", name)
	}
	return nil
}

var (
	distinguishedName = regexp.MustCompile(`^[\w.]+ *=`)
	// spacedSeparator matches a space next to a comma or equals sign, unless either is escaped.
	spacedSeparator = regexp.MustCompile(`^(\\.|[^\\])*( [,=]|[,=] )`)
)

// checkDistinguishedName rejects a certificate name in the display format of keytool or OpenSSL.
// Removing the spaces is not enough, because these tools also quote and order the parts differently.
func checkDistinguishedName(subject, name string) error {
	if IsDistinguishedName(name) && spacedSeparator.MatchString(name) {
		return cannotMatch(subject, name, "a certificate name has RFC 2253 format, in which OpenSSL's default "+
			"order is reversed: pass the certificate file to --allow or --deny of `troupe acl create`, which "+
			"prints the name")
	}
	return nil
}

// IsDistinguishedName reports whether a user name starts like a certificate's subject.
func IsDistinguishedName(name string) bool { return distinguishedName.MatchString(name) }

// SuperUser returns an error with the correct spelling if an entry of super.users cannot match.
func SuperUser(principal string) error {
	principalType, name, hasType := cutType(principal)
	switch {
	case hasType && principalType != "User" && principalType != "Group":
		return cannotMatch("principal", principal, "its type must be User or Group")
	case hasType && (name == "" || strings.HasSuffix(name, wildcard)):
		return cannotMatch("principal", principal, "super.users has no wildcards: name each user or group")
	case strings.Contains(name, " #"):
		return cannotMatch("principal", principal, "the comment is part of the name: move it to its own line")
	case strings.Contains(name, ",") && !IsDistinguishedName(name):
		return cannotMatch("principal", principal, "a comma is part of the name: write User:alice;User:bob")
	}
	return checkPrincipal(principal)
}

func checkHost(host string) error {
	_, addressErr := netip.ParseAddr(host)
	_, rangeErr := netip.ParsePrefix(host)
	if host == wildcard || addressErr == nil || rangeErr == nil {
		return nil
	}

	if endpoint, err := netip.ParseAddrPort(host); err == nil {
		return cannotMatch("host", host, "a host has no port: write %q", endpoint.Addr())
	}
	return cannotMatch("host", host, "clients are identified by IP address: write an address such as 192.0.2.7, "+
		"a range such as 192.0.2.0/24, or *")
}

func checkResource(a kmsg.CreateACLsRequestCreation) error {
	name := a.ResourceName
	isPrefix := a.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed
	subject := strings.ToLower(a.ResourceType.String())
	if isPrefix {
		subject += " prefix"
	}

	stem, endsWithWildcard := strings.CutSuffix(name, wildcard)
	switch {
	case name == wildcard && !isPrefix:
		return nil
	case name == wildcard || name == ".*":
		return cannotMatch(subject, name, "to match all names, write the literal name %q, which is not prefixed", wildcard)
	case endsWithWildcard:
		return cannotMatch(subject, name, "* is a wildcard only on its own: write %q, and make it prefixed", stem)
	case name != strings.TrimSpace(name):
		return cannotMatch(subject, name, "spaces matter: write %q", strings.TrimSpace(name))
	case a.ResourceType == kmsg.ACLResourceTypeUser && !isPrefix:
		return checkPrincipal(name)
	case a.ResourceType != kmsg.ACLResourceTypeTopic:
		return nil
	}

	// "." and ".." are not topic names, but longer names can start with them.
	isDotPrefix := isPrefix && strings.Trim(name, ".") == ""
	if !isDotPrefix && metadata.ValidateTopicName(name) != nil {
		return cannotMatch(subject, name, "write one topic name or prefix, of at most 249 ASCII letters, digits, "+
			"'.', '_' and '-'")
	}
	return nil
}

// Quota returns an error with the correct spelling if change sets a limit for an entity that cannot
// match. It accepts every change that only removes limits.
func Quota(change kadm.AlterClientQuotaEntry) error {
	setsLimit := slices.ContainsFunc(change.Ops, func(op kadm.AlterClientQuotaOp) bool { return !op.Remove })
	if !setsLimit {
		return nil
	}

	var errs []error
	for _, part := range change.Entity {
		if part.Name != nil {
			errs = append(errs, checkQuotaName(part.Type, *part.Name))
		}
	}
	return errors.Join(errs...)
}

// NewUser returns an error if name is written as a principal. The ACLs and quotas of the intended
// user would not match it.
func NewUser(name string) error {
	if principalType, user, hasType := cutType(name); hasType && principalType == "User" {
		return fmt.Errorf("user name %q has a principal type: write %q", name, user)
	}
	return nil
}

func checkQuotaName(entityType, name string) error {
	subject := "quota for " + entityType
	principalType, user, hasType := cutType(name)

	switch {
	case strings.HasSuffix(name, wildcard):
		return cannotMatch(subject, name, "quotas have no wildcards: write one name, or set the default quota")
	case entityType != "user":
		return nil // A client ID can be any text, and the broker validates IP addresses.
	case hasType && principalType == "User":
		return cannotMatch(subject, name, "a quota names a user without a type: write %q", user)
	case hasType:
		return cannotMatch(subject, name, "groups and roles have no quotas: name each user")
	case name != trimName(name):
		return cannotMatch(subject, name, "spaces matter: write %q", trimName(name))
	}
	return checkDistinguishedName(subject, name)
}

func cannotMatch(subject, given, reason string, args ...any) error {
	return fmt.Errorf("%s %q cannot match: %s", subject, given, fmt.Sprintf(reason, args...))
}
