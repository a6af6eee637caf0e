package deadletter

import (
	"fmt"
	"net/netip"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// copySetting is the group setting that enables copying of source records.
const copySetting = "errors.deadletterqueue.copy.record.enable"

// ownerPrefix begins the name of the hidden group config entry that records which client last
// changed a dead-letter setting. The entry's format is "VALUE HOST[,GROUPS] PRINCIPAL". It repeats
// the setting's value so that the owner does not carry over to a value that was set by other means.
const ownerPrefix = "troupe.owner."

// RecordOwner extends a validated group config change so that owner becomes the owner of the
// dead-letter settings in it. A nil owner clears their ownership. Client-supplied changes to the
// ownership entries are discarded.
func RecordOwner(set map[string]*string, owner *authz.Client) {
	for _, name := range []string{configdef.DeadLetterTopic, copySetting} {
		switch value, changed := set[name]; {
		case !changed:
			delete(set, ownerPrefix+name)
		case value == nil || owner == nil:
			set[ownerPrefix+name] = nil
		default:
			host, _ := owner.Host.WithZone("").MarshalText() // never fails
			if owner.Groups != "" {
				host = append(host, ","+url.QueryEscape(string(owner.Groups))...)
			}
			set[ownerPrefix+name] = new(fmt.Sprintf("%s %s %s", *value, host, owner.Principal))
		}
	}
}

// ownerOf returns the client that set the current value of a setting, or nil if it is unknown.
func ownerOf(configs map[string]string, name string) *authz.Client {
	fields := strings.SplitN(configs[ownerPrefix+name], " ", 3)
	if len(fields) != 3 || fields[0] != configs[name] {
		return nil
	}

	address, escaped, _ := strings.Cut(fields[1], ",")
	groups, groupsErr := url.QueryUnescape(escaped)
	host, _ := netip.ParseAddr(address) // empty if the client had no IP address
	principal, err := authz.ParsePrincipal(fields[2])
	if err != nil || groupsErr != nil {
		return nil
	}
	return &authz.Client{Principal: principal, Host: host, Groups: authz.Groups(groups)}
}

// DestinationOf returns a group's dead-letter configuration.
func DestinationOf(image *metadata.Image, group string) Destination {
	topic, ok := image.GroupOverride(group, configdef.DeadLetterTopic)
	if !ok {
		return Destination{}
	}

	copyRecords, ok := image.GroupOverride(group, copySetting)
	return Destination{
		Topic:      topic.Text(),
		Copy:       ok && copyRecords.Bool(),
		topicOwner: ownerOf(image.GroupConfigs[group], configdef.DeadLetterTopic),
		copyOwner:  ownerOf(image.GroupConfigs[group], copySetting),
	}
}

// permissions lists the optional actions that a dead-letter write may perform.
type permissions struct{ copyRecords, createTopic bool }

// authorize checks a write of records from source against the current ACLs of the settings' owners.
// A topic setting without an owner predates the authorizer. It permits only records without a copy,
// so that enabling the authorizer neither discloses nor loses records.
func (d Destination) authorize(a authz.Authorizer, source string) (permissions, error) {
	if _, disabled := a.(authz.AllowAll); disabled {
		return permissions{copyRecords: true, createTopic: true}, nil
	}
	if d.topicOwner == nil {
		return permissions{}, nil
	}

	owner := *d.topicOwner
	from := authz.Resource{Kind: authz.Topic, Name: source}
	to := authz.Resource{Kind: authz.Topic, Name: d.Topic}
	if !AllowsOwner(a, owner, authz.Read, from) || !AllowsOwner(a, owner, authz.Write, to) {
		return permissions{}, protocol.Errorf(kerr.TopicAuthorizationFailed,
			"%s set %s and therefore requires Read on topic %q and Write on topic %q (not through a Group principal)",
			owner.Principal, configdef.DeadLetterTopic, source, d.Topic)
	}

	return permissions{
		copyRecords: d.copyOwner != nil && AllowsOwner(a, *d.copyOwner, authz.Read, from),
		createTopic: mayCreateTopic(a, owner, d.Topic),
	}, nil
}

func mayCreateTopic(a authz.Authorizer, owner authz.Client, name string) bool {
	return AllowsOwner(a, owner, authz.Create, authz.Resource{Kind: authz.Topic, Name: name}) ||
		AllowsOwner(a, owner, authz.Create, authz.ClusterResource)
}

// AllowsOwner applies the denials of the owner's recorded groups, but not their grants, because the
// owner may have left the groups since.
func AllowsOwner(a authz.Authorizer, owner authz.Client, o authz.Operation, r authz.Resource) bool {
	return a.Allows(owner, o, r) && a.Allows(authz.Client{Principal: owner.Principal, Host: owner.Host}, o, r)
}
