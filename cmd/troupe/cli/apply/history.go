package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
)

// HistorySize is the number of files that a History needs to recognize an outdated file.
const HistorySize = 32

// History identifies the files that were most recently applied to a cluster. Each file is a
// cluster-wide broker setting named troupe.applied.NAME.SEQUENCE.DIGEST. The name contains all
// data, because brokers hide the values of unknown settings.
type History struct {
	Name string
	Size int // maximum number of files
}

func (h History) prefix() string { return clusterinfo.AppliedFilePrefix + h.Name + "." }

// Entries returns the names of h's settings, oldest first.
func (h History) Entries(settings map[string]string) (names []string) {
	for name := range settings {
		if strings.HasPrefix(name, h.prefix()) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Contains reports whether settings record the file with the given digest.
func (h History) Contains(settings map[string]string, digest string) bool {
	return slices.ContainsFunc(h.Entries(settings), func(s string) bool { return strings.HasSuffix(s, "."+digest) })
}

// isLatest reports whether the file with the given digest was applied last.
func (h History) isLatest(settings map[string]string, digest string) bool {
	entries := h.Entries(settings)
	return len(entries) > 0 && strings.HasSuffix(entries[len(entries)-1], "."+digest)
}

// Add returns the changes to settings that record a file and evict the oldest files. A nil value
// deletes a setting.
func (h History) Add(settings map[string]string, digest string) map[string]*string {
	changes, entries := map[string]*string{}, h.Entries(settings)
	var last int
	for i, name := range entries {
		_, _ = fmt.Sscanf(name, h.prefix()+"%d", &last) // A malformed name has no sequence number.
		if len(entries)-i >= h.Size {
			changes[name] = nil
		}
	}
	changes[fmt.Sprintf("%s%08d.%s", h.prefix(), last+1, digest)] = new("true")
	return changes
}

// diffHistory returns the validated changes that add the file to h, or nil if it is the latest
// file in h. It sets p.isRevert.
func (p *plan) diffHistory(ctx context.Context, h History) (alters []kadm.AlterConfig, err error) {
	all, err := p.session.Admin.DescribeBrokerConfigs(ctx)
	if err != nil {
		return nil, err
	}
	described, err := all.On("", nil)
	if err := cmp.Or(err, described.Err); err != nil {
		return nil, resourceError("read the applied files", err, described.ErrMessage)
	}
	settings := map[string]string{}
	for _, c := range described.Configs {
		settings[c.Key] = c.MaybeValue()
	}
	if h.isLatest(settings, p.file.digest) {
		return nil, nil
	}
	p.isRevert = h.Contains(settings, p.file.digest)
	for name, value := range h.Add(settings, p.file.digest) {
		alter := kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: value}
		if value == nil {
			alter.Op = kadm.DeleteConfig
		}
		alters = append(alters, alter)
	}
	return alters, recordError(p.session.Admin.ValidateAlterBrokerConfigs(ctx, alters))
}

func recordError(all kadm.AlterConfigsResponses, err error) error {
	if err != nil {
		return err
	}
	r, err := all.On("", nil)
	return resourceError("record the file as applied", cmp.Or(err, r.Err), r.ErrMessage)
}
