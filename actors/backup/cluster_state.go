package backup

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// ClusterState is the metadata in a restore point that belongs to no topic. Credentials must never
// be displayed.
type ClusterState struct {
	ACLs         []metadata.ACL               `json:"acls,omitempty"`
	Quotas       []metadata.Quota             `json:"quotas,omitempty"`
	Credentials  []metadata.Credential        `json:"credentials,omitempty"`
	GroupConfigs map[string]map[string]string `json:"group_configs,omitempty"`
	// BrokerConfigs contains the dynamic broker settings by node ID, or metadata.DefaultNode.
	BrokerConfigs map[metadata.NodeID]map[string]string `json:"broker_configs,omitempty"`
}

func clusterStateOf(image *metadata.Image) ClusterState {
	credentials := slices.SortedFunc(maps.Values(image.Credentials), func(a, b metadata.Credential) int {
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Mechanism, b.Mechanism))
	})
	for i := range credentials {
		credentials[i].UserEpoch = 0 // A log index has no meaning in another cluster.
	}

	return ClusterState{
		ACLs: image.ACLs.All(), Quotas: image.Quotas.All(), GroupConfigs: image.GroupConfigs,
		BrokerConfigs: brokerConfigsOf(image), Credentials: credentials,
	}
}

// missingFrom returns the entries that image lacks. An existing user receives no credential, even
// for another mechanism, because that would reactivate an old password.
func (s ClusterState) missingFrom(image *metadata.Image) ClusterState {
	acls := map[metadata.ACL]bool{}
	users := map[string]bool{}
	quotas := map[metadata.QuotaEntity]bool{}
	for _, a := range image.ACLs.All() {
		acls[a] = true
	}
	for key := range image.Credentials {
		users[key.User] = true
	}
	for _, q := range image.Quotas.All() {
		quotas[q.Entity] = true
	}

	s.ACLs = slices.DeleteFunc(slices.Clone(s.ACLs), func(a metadata.ACL) bool { return acls[a] })
	s.Quotas = slices.DeleteFunc(slices.Clone(s.Quotas), func(q metadata.Quota) bool { return quotas[q.Entity] })
	s.Credentials = slices.DeleteFunc(slices.Clone(s.Credentials), func(c metadata.Credential) bool {
		return users[c.User]
	})
	s.GroupConfigs = maps.Clone(s.GroupConfigs)
	maps.DeleteFunc(s.GroupConfigs, func(id string, _ map[string]string) bool { return image.GroupConfigs[id] != nil })
	return s
}

// describeAccess lists the users and counts the ACLs.
func (s ClusterState) describeAccess() string {
	var users []string
	for _, c := range s.Credentials {
		users = append(users, strconv.Quote(c.User))
	}
	if users == nil {
		return fmt.Sprintf("%d ACLs", len(s.ACLs))
	}
	return fmt.Sprintf("%d ACLs and the users %s", len(s.ACLs), joinNames(slices.Compact(users)))
}

// check returns an error if an empty cluster would reject the entries.
func (s ClusterState) check() error {
	m := metadata.NewMachine()
	form := &metadata.FormCluster{
		ClusterID: "check", InitialNodes: map[metadata.NodeID]uint64{1: 1}, Levels: metadata.LatestLevels(),
	}

	for _, c := range append([]metadata.Command{{FormCluster: form}}, s.commands(m.Image())...) {
		data, err := c.Encode()
		if err != nil {
			return err
		}

		applied, err := m.Apply(m.Image().Index+1, 1, data)
		result, _ := applied.(metadata.Result)
		err = metadata.CommandError(result, err)
		if err != nil {
			return fmt.Errorf("invalid ACLs, quotas, users or group settings: %w", err)
		}
	}
	return nil
}

const entriesPerCommand = 250

// commands returns the metadata commands that add the missing entries to image.
func (s ClusterState) commands(image *metadata.Image) (all []metadata.Command) {
	s = s.missingFrom(image)

	// Deny sorts before allow, so an interrupted restore never leaves an allow rule without its
	// exceptions.
	slices.SortStableFunc(s.ACLs, func(a, b metadata.ACL) int { return cmp.Compare(a.Permission, b.Permission) })
	for acls := range slices.Chunk(s.ACLs, entriesPerCommand) {
		all = append(all, metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: acls}})
	}

	for quotas := range slices.Chunk(s.Quotas, entriesPerCommand) {
		c := new(metadata.AlterClientQuotas)
		for _, q := range quotas {
			c.Entries = append(c.Entries, metadata.QuotaChange{Entity: q.Entity, Set: pointersTo(q.Limits)})
		}
		all = append(all, metadata.Command{AlterClientQuotas: c})
	}

	for rest := s.Credentials; len(rest) > 0; {
		n := min(len(rest), entriesPerCommand)
		// All credentials of a user share a command, because a resumed restore skips existing users.
		for n < len(rest) && rest[n].User == rest[n-1].User {
			n++
		}
		c := &metadata.AlterCredentials{Set: rest[:n], Secret: []byte(rand.Text())}
		all = append(all, metadata.Command{AlterCredentials: c})
		rest = rest[n:]
	}

	for _, id := range slices.Sorted(maps.Keys(s.GroupConfigs)) {
		c := &metadata.AlterGroup{Group: id, Set: pointersTo(restoredOverrides(s.GroupConfigs[id], configdef.Group))}
		all = append(all, metadata.Command{AlterGroup: c})
	}
	return all
}

func pointersTo[V any](values map[string]V) map[string]*V {
	pointers := make(map[string]*V, len(values))
	for name, v := range values {
		pointers[name] = &v
	}
	return pointers
}
