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
)

// quotaSet is quotas by quotaKey.
type quotaSet map[quotaKey]quota

// quotaKey is one quota of one entity.
type quotaKey struct{ entity, name string }

type quota struct {
	entity kadm.ClientQuotaEntity
	value  float64
}

// ordered is an entity with the user before the client id: brokers and files have either order.
func ordered(e kadm.ClientQuotaEntity) kadm.ClientQuotaEntity {
	return slices.SortedFunc(slices.Values(e), func(a, b kadm.ClientQuotaEntityComponent) int { return cmp.Compare(b.Type, a.Type) })
}

// entityKey tells entities apart even where entityName does not: a name may have any characters.
func entityKey(e kadm.ClientQuotaEntity) (key string) {
	for _, p := range ordered(e) {
		key += strconv.Quote(p.Type)
		if p.Name != nil {
			key += "=" + strconv.Quote(canonical(p.Type, *p.Name))
		}
	}
	return key
}

// canonical is the name of an entity in one spelling: an address has many.
func canonical(kind, name string) string {
	if address, err := netip.ParseAddr(name); kind == "ip" && err == nil {
		return address.Unmap().WithZone("").String()
	}
	return name
}

// writtenQuotas are those of one entity as a file has them. The names of the fields are rpk's.
type writtenQuotas struct {
	Entity []writtenPart  `json:"Entity"`
	Values []writtenValue `json:"Values"`
}

type writtenPart struct {
	Type string `json:"Type"`
	Name string `json:"Name"`
}

// writtenValue has its number in Value or in Values: releases of rpk differ.
type writtenValue struct {
	Key    string      `json:"Key"`
	Value  json.Number `json:"Value"`
	Values json.Number `json:"Values"`
}

// parseQuotas reads what `quota list --format json` prints, which is a list, or what rpk's
// `cluster quotas describe` does, which is an object. Either may be JSON or YAML.
func parseQuotas(text []byte) (quotaSet, error) {
	written, err := decodeQuotas(text)
	if err != nil {
		return nil, err
	}
	all := quotaSet{}
	for i, w := range written {
		if err := all.add(w); err != nil {
			return nil, fmt.Errorf("entry %d: %w", i+1, err)
		}
	}
	return all, nil
}

func decodeQuotas(text []byte) ([]writtenQuotas, error) {
	var shape any
	if err := decode(text, &shape); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	switch shape.(type) {
	case map[string]any:
		var file struct{ Quotas []writtenQuotas }
		err := decode(text, &file)
		return file.Quotas, err
	case []any:
		var rows []quotaRow
		err := decode(text, &rows)
		var all []writtenQuotas
		for _, row := range rows {
			all = append(all, row.written())
		}
		return all, err
	}
	// An empty file is what a command that failed leaves, and must not take all quotas away.
	return nil, errors.New("there is no list of quotas in it, as `troupe quota list --format json` prints one")
}

// decode refuses fields that it does not know, and a second document: with --replace, what is
// overlooked is taken away.
func decode(text []byte, into any) error {
	if json.Valid(text) { // YAML does not know all of JSON's escapes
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
		return errors.New("something follows the quotas")
	}
	return nil
}

// nextPart is where a part of an entity ends. Not at every comma: a certificate's name has some.
var nextPart = regexp.MustCompile(`,(user|client-id|ip)=`)

// written undoes what `quota list` does to make a row.
func (r quotaRow) written() (w writtenQuotas) {
	for rest := r.Entity; rest != ""; {
		part := rest
		if at := nextPart.FindStringIndex(rest); at != nil {
			part = rest[:at[0]]
		}
		rest = strings.TrimPrefix(rest[len(part):], ",")
		kind, name, _ := strings.Cut(part, "=")
		w.Entity = append(w.Entity, writtenPart{kind, name})
	}
	for _, pair := range r.Quotas {
		key, value, _ := strings.Cut(pair, "=")
		w.Values = append(w.Values, writtenValue{Key: key, Value: json.Number(value)})
	}
	return w
}

// add leaves it to the cluster which kinds of entities and of quotas there are.
func (all quotaSet) add(w writtenQuotas) error {
	e, err := w.entity()
	if err != nil {
		return err
	}
	for _, v := range w.Values {
		text := string(cmp.Or(v.Value, v.Values))
		value, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(value) || math.IsInf(value, 0) {
			return fmt.Errorf("%q is a number, not %q", v.Key, text)
		}
		key := quotaKey{entityKey(e), v.Key}
		if _, twice := all[key]; twice {
			return fmt.Errorf("%q of %q is there twice", v.Key, entityName(e))
		}
		all[key] = quota{e, value}
	}
	return nil
}

func (w writtenQuotas) entity() (e kadm.ClientQuotaEntity, err error) {
	if len(w.Entity) == 0 || slices.ContainsFunc(w.Entity, func(p writtenPart) bool { return p.Type == "" || p.Name == "" }) {
		return nil, errors.New("its entity is to have a type and a name, as user=alice or client-id=" + anyOther)
	}
	for _, p := range w.Entity {
		part := kadm.ClientQuotaEntityComponent{Type: p.Type}
		if p.Name != anyOther {
			part.Name = &p.Name
		}
		e = append(e, part)
	}
	return ordered(e), nil
}
