package source

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Settings contains the effective settings of a topic.
type Settings struct {
	Err     error
	Values  map[string]string // settings to copy, in canonical form
	Skipped []string          // non-default settings that are not copied, as name=value
	// Tiering contains the configdef.MirrorIfTiered settings of a topic that uses tiered storage.
	Tiering map[string]string
}

const topicsPerRequest = 200

// Settings returns a result for each topic.
func (c Client) Settings(ctx context.Context, topics []string) map[string]Settings {
	return ReadSettings(ctx, c, topics)
}

// ReadSettings implements Client.Settings for any connection to a cluster.
func ReadSettings(ctx context.Context, to kmsg.Requestor, topics []string) map[string]Settings {
	all := make(map[string]Settings, len(topics))
	for chunk := range slices.Chunk(topics, topicsPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range chunk {
			all[name] = Settings{Err: ErrOmitted}
			req.Resources = append(req.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
		}

		resp, err := req.RequestWith(ctx, to)
		if err != nil {
			for _, name := range chunk {
				all[name] = Settings{Err: err}
			}
			continue
		}
		for _, r := range resp.Resources {
			all[r.ResourceName] = parseSettings(r)
		}
	}
	return all
}

func parseSettings(r kmsg.DescribeConfigsResponseResource) Settings {
	s := Settings{Err: kerr.ErrorForCode(r.ErrorCode), Values: map[string]string{"retention.bytes": "-1"}}
	tiering := make(map[string]string)
	for _, c := range r.Configs {
		if c.Value == nil {
			continue
		}
		d := configdef.Topic(c.Name)
		if d != nil && d.Copy.Mirror == configdef.MirrorIfTiered {
			tiering[c.Name] = *c.Value
			continue
		}

		v, err := configdef.ParseTopic(c.Name, normalizeSetting(c.Name, *c.Value))
		if err == nil && d.Copy.Synchronized() {
			s.Values[c.Name] = v.Text()
		} else if c.Source != kmsg.ConfigSourceDefaultConfig {
			s.Skipped = append(s.Skipped, c.Name+"="+*c.Value)
		}
	}

	if tiering["remote.storage.enable"] == "true" {
		s.Tiering = tiering
	}

	for _, d := range configdef.TopicSettings {
		if _, ok := s.Values[d.Name]; !ok && d.Copy.Mirror == configdef.MirrorAlways && s.Err == nil {
			s.Err = fmt.Errorf("%s is missing or invalid", d.Name)
		}
	}
	return s
}

// normalizeSetting limits max.message.bytes to the supported range. Skipping it would select a much
// lower default.
func normalizeSetting(name, value string) string {
	if n, err := strconv.ParseInt(value, 10, 64); err == nil && name == "max.message.bytes" {
		return strconv.FormatInt(min(n, batch.MaxBytes), 10)
	}
	return value
}

// ACLs returns all ACLs. The result is nil only if the cluster has no authorizer.
func (c Client) ACLs(ctx context.Context) ([]metadata.ACL, error) { return ReadACLs(ctx, c) }

// ErrNoACLAPI means that a cluster's access rules cannot be read with any permissions.
var ErrNoACLAPI = errors.New("the cluster does not support DescribeAcls")

// isUnsupportedRequest reports whether the broker lacks the API of a failed request. franz-go does
// not export its error for an API that ApiVersions omits.
func isUnsupportedRequest(err error) bool {
	return errors.Is(err, kerr.UnsupportedVersion) || err != nil && strings.Contains(err.Error(), "broker is too old")
}

// ReadACLs implements Client.ACLs for any connection to a cluster.
func ReadACLs(ctx context.Context, to kmsg.Requestor) ([]metadata.ACL, error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType = kmsg.ACLResourceTypeAny
	req.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	req.Operation = kmsg.ACLOperationAny
	req.PermissionType = kmsg.ACLPermissionTypeAny

	resp, err := req.RequestWith(ctx, to)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil, nil
	}
	if isUnsupportedRequest(err) {
		return nil, ErrNoACLAPI
	}
	if err != nil {
		return nil, fmt.Errorf("read the ACLs, which requires Describe on the cluster: %w", err)
	}

	all := []metadata.ACL{}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			all = append(all, metadata.ACL{
				Kind: int8(r.ResourceType), Pattern: int8(r.ResourcePatternType), Name: r.ResourceName,
				Principal: a.Principal, Host: a.Host, Operation: int8(a.Operation), Permission: int8(a.PermissionType),
			})
		}
	}
	return all, nil
}
