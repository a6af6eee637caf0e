package security

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"go.yaml.in/yaml/v3"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// QuotaSet contains quota values by entity and quota name.
type QuotaSet map[quotaKey]quota

// quotaKey identifies one quota of one entity.
type quotaKey struct{ entity, name string }

type quota struct {
	entity kadm.ClientQuotaEntity
	value  float64
}

// sortedEntity returns e with the user before the client ID. Brokers and files use either order.
func sortedEntity(e kadm.ClientQuotaEntity) kadm.ClientQuotaEntity {
	return slices.SortedFunc(slices.Values(e), func(a, b kadm.ClientQuotaEntityComponent) int {
		return cmp.Compare(b.Type, a.Type)
	})
}

// entityKey returns a unique key for e. entityName is ambiguous because names can contain any
// character.
func entityKey(e kadm.ClientQuotaEntity) (key string) {
	for _, p := range sortedEntity(e) {
		key += strconv.Quote(p.Type)
		if p.Name != nil {
			key += "=" + strconv.Quote(canonicalName(p.Type, *p.Name))
		}
	}
	return key
}

// canonicalName normalizes IP addresses and returns other entity names unchanged.
func canonicalName(kind, name string) string {
	if address, err := netip.ParseAddr(name); kind == "ip" && err == nil {
		return address.Unmap().WithZone("").String()
	}
	return name
}

// fileEntry contains one entity's quotas in rpk's file format.
type fileEntry struct {
	Entity []fileComponent `json:"Entity"`
	Values []fileValue     `json:"Values"`
}

type fileComponent struct {
	Type string `json:"Type"`
	Name string `json:"Name"`
}

// fileValue is a quota value. The number is in Value or Values, depending on the rpk release.
type fileValue struct {
	Key    string      `json:"Key"`
	Value  json.Number `json:"Value"`
	Values json.Number `json:"Values"`
}

// parseQuotas parses the list printed by `quota list --format json` or the object printed by `rpk
// cluster quotas describe`, as JSON or YAML.
func parseQuotas(text []byte) (QuotaSet, error) {
	entries, err := decodeQuotas(text)
	if err != nil {
		return nil, err
	}

	all := QuotaSet{}
	for i, w := range entries {
		if err := all.add(w); err != nil {
			return nil, fmt.Errorf("entry %d: %w", i+1, err)
		}
	}
	return all, nil
}

func decodeQuotas(text []byte) ([]fileEntry, error) {
	var shape any
	if err := decodeStrict(text, &shape); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}

	switch shape.(type) {
	case map[string]any:
		var file struct{ Quotas []fileEntry }
		err := decodeStrict(text, &file)
		return file.Quotas, err
	case []any:
		var rows []quotaRow
		err := decodeStrict(text, &rows)
		var all []fileEntry
		for _, row := range rows {
			all = append(all, row.toFileEntry())
		}
		return all, err
	}

	// A failed export leaves an empty file, which must not cause all quotas to be deleted.
	return nil, errors.New("input contains no list of quotas; expected the format of `troupe quota list --format json`")
}

// decodeStrict rejects unknown fields and extra documents, because --replace would delete any
// quotas that were silently skipped.
func decodeStrict(text []byte, into any) error {
	if json.Valid(text) { // YAML does not support all JSON escapes.
		d := json.NewDecoder(bytes.NewReader(text))
		d.DisallowUnknownFields()
		return d.Decode(into)
	}

	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(into); err != nil {
		return err
	}
	if !errors.Is(d.Decode(new(any)), io.EOF) {
		return errors.New("unexpected content after the quotas")
	}
	return nil
}

// componentSeparator matches the start of the next entity component. A comma alone is insufficient
// because distinguished names contain commas.
var componentSeparator = regexp.MustCompile(`,(user|client-id|ip)=`)

// toFileEntry parses a row printed by `quota list`.
func (r quotaRow) toFileEntry() (w fileEntry) {
	for rest := r.Entity; rest != ""; {
		part := rest
		if at := componentSeparator.FindStringIndex(rest); at != nil {
			part = rest[:at[0]]
		}
		rest = strings.TrimPrefix(rest[len(part):], ",")
		kind, name, _ := strings.Cut(part, "=")
		w.Entity = append(w.Entity, fileComponent{Type: kind, Name: name})
	}

	for _, pair := range r.Quotas {
		key, value, _ := strings.Cut(pair, "=")
		w.Values = append(w.Values, fileValue{Key: key, Value: json.Number(value)})
	}
	return w
}

// QuotaSpec contains the quotas of one entity, which is selected as in `troupe quota alter`.
type QuotaSpec struct {
	User, IP *string
	ClientID *string `yaml:"clientId"`
	Limits   map[string]string
}

// AddSpec adds the quotas in q. It rejects an empty entity, invalid numbers and duplicates.
func (s QuotaSet) AddSpec(q QuotaSpec) error {
	if len(q.Limits) == 0 {
		return errors.New("limits must contain at least one quota")
	}

	var w fileEntry
	for kind, name := range map[string]*string{"user": q.User, "client-id": q.ClientID, "ip": q.IP} {
		if name != nil {
			w.Entity = append(w.Entity, fileComponent{Type: kind, Name: *name})
		}
	}
	for key, value := range q.Limits {
		w.Values = append(w.Values, fileValue{Key: key, Value: json.Number(value)})
	}
	return s.add(w)
}

// add adds the quotas in w. Entity types and quota names are validated by the cluster.
func (s QuotaSet) add(w fileEntry) error {
	e, err := w.toEntity()
	if err != nil {
		return err
	}

	for _, v := range w.Values {
		text, err := configdef.ConvertUnits(v.Key, string(cmp.Or(v.Value, v.Values)))
		if err != nil {
			return err
		}
		value, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
			return fmt.Errorf("%q must be a number, got %q", v.Key, text)
		}

		key := quotaKey{entity: entityKey(e), name: v.Key}
		if _, duplicate := s[key]; duplicate {
			return fmt.Errorf("duplicate quota %q for %q", v.Key, entityName(e))
		}
		s[key] = quota{entity: e, value: value}
	}
	return nil
}

func (f fileEntry) toEntity() (e kadm.ClientQuotaEntity, err error) {
	isIncomplete := func(p fileComponent) bool { return p.Type == "" || p.Name == "" }
	if len(f.Entity) == 0 || slices.ContainsFunc(f.Entity, isIncomplete) {
		return nil, errors.New("entity must have a type and a name, as in user=alice or client-id=" + defaultEntityName)
	}

	for _, p := range f.Entity {
		part := kadm.ClientQuotaEntityComponent{Type: p.Type}
		if p.Name != defaultEntityName {
			part.Name = &p.Name
		}
		e = append(e, part)
	}
	return sortedEntity(e), nil
}
