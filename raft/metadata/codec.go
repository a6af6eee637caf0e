package metadata

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/storage"
)

// commandVersion is the first byte of an encoded command; the rest is JSON.
const commandVersion = 1

// MaxCommandBytes is the maximum size of an encoded command. It must fit in a log entry of every version.
const MaxCommandBytes = 16 << 20

// Encode returns the command's log encoding. It returns a *protocol.Error if the result would
// exceed MaxCommandBytes.
func (c *Command) Encode() ([]byte, error) {
	if c.raw != nil {
		return c.raw, nil // preserves fields added by newer versions
	}

	body, err := Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("metadata: encode a command: %w", err)
	}
	if len(body) >= MaxCommandBytes {
		return nil, protocol.Errorf(kerr.PolicyViolation,
			"metadata change is %d bytes, exceeding the maximum of %d: split it into smaller requests",
			len(body), MaxCommandBytes)
	}

	return append([]byte{commandVersion}, body...), nil
}

// Decode decodes the output of Encode. An unknown version or command type yields
// storage.ErrUpgradeRequired, because skipping the command would make this node's metadata diverge.
func Decode(b []byte) (Command, error) {
	var c Command
	if len(b) == 0 || b[0] != commandVersion {
		return c, storage.UpgradeRequiredError("metadata: unsupported command version: upgrade this node")
	}

	if err := Unmarshal(b[1:], &c); err != nil {
		return c, fmt.Errorf("metadata: decode a command: %w", err)
	}
	if c.operation() == nil {
		return c, storage.UpgradeRequiredError("metadata: unsupported command type: upgrade this node")
	}

	c.raw = b
	return c, nil
}

// snapshotVersion is the first byte of a snapshot; the rest is JSON.
const snapshotVersion = 1

// snapshot is the serialized form of an Image, without derived state.
type snapshot struct {
	Index               uint64                       `json:"Index"`
	ClusterID           string                       `json:"ClusterID"`
	Nodes               []*Node                      `json:"Nodes"`
	Topics              []*Topic                     `json:"Topics"`
	Meta                *Partition                   `json:"Meta"`
	RetiredIncarnations map[NodeID][]uint64          `json:"RetiredIncarnations"`
	NodeConfigs         map[NodeID]map[string]string `json:"NodeConfigs"`
	NextRaftGroup       uint64                       `json:"NextRaftGroup"`
	NextReplica         uint64                       `json:"NextReplica"`
	NextProducerID      int64                        `json:"NextProducerID"`
	Levels              map[string]int16             `json:"Levels,omitempty"`
	LevelsAt            uint64                       `json:"LevelsAt,omitempty"`
	Recoveries          []Recovery                   `json:"Recoveries,omitempty"`
	ACLs                []ACL                        `json:"ACLs,omitempty"`
	Quotas              []Quota                      `json:"Quotas,omitempty"`
	Credentials         []Credential                 `json:"Credentials,omitempty"`
	UserSecret          []byte                       `json:"UserSecret,omitempty"`

	GroupConfigs  map[string]map[string]string `json:"GroupConfigs,omitempty"`
	GroupOwners   map[string]fairshare.ID      `json:"GroupOwners,omitempty"`
	Tokens        []Token                      `json:"Tokens,omitempty"`
	ClientMetrics map[string]map[string]string `json:"ClientMetrics,omitempty"`
	Mirrors       map[string]*Mirror           `json:"Mirrors,omitempty"`
	Bucket        BucketState                  `json:"Bucket,omitzero"`

	Unknown Unknown `json:"-"`
}
