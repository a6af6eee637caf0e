package schema

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// CheckDefaults returns an error if an Avro field's default does not have the field's type. It
// ignores referenced schemas. Parse accepts such defaults, because older registries stored them.
func (p *Parsed) CheckDefaults() error {
	if s, ok := p.typed.(*avroSchema); ok {
		return s.defaultsErr
	}
	return nil
}

func checkAvroDefaults(types map[avroName]*avroType) error {
	c := defaultChecker{sizeBudget: sizeBudget{remaining: maxDecodedBytes}}
	byName := func(a, b avroName) int {
		return cmp.Or(cmp.Compare(a.namespace, b.namespace), cmp.Compare(a.short, b.short))
	}

	for _, name := range slices.SortedFunc(maps.Keys(types), byName) {
		for _, f := range types[name].fields {
			switch {
			case !f.hasDefault || c.matches(f.typ, f.unquotedDefault()):
				// The default is absent or valid.
			case c.remaining < 0:
				return fmt.Errorf("the default of field %s.%s is too complex to check", name, f.name)
			default:
				return fmt.Errorf("the default of field %s.%s is not a value of type %s", name, f.name, f.typ)
			}
		}
	}
	return nil
}

// unquotedDefault returns the default as Java reads it: a floating-point field can quote its
// number.
func (f *avroField) unquotedDefault() any {
	if text, ok := f.defaultValue.(string); ok && (f.typ.kind == "float" || f.typ.kind == "double") {
		if _, err := strconv.ParseFloat(text, 64); err == nil {
			return json.Number(text)
		}
	}
	return f.defaultValue
}

// defaultChecker applies the rules of Apache Avro 1.12 for Java. avroEncoder would reject defaults
// that Confluent's registry accepts, because Java does not inspect the contents of strings.
type defaultChecker struct{ sizeBudget }

func (c *defaultChecker) matches(t *avroType, v any) bool {
	c.chargeJSON(v)
	if c.remaining < 0 {
		return false
	}

	if t.kind == "union" {
		for i := 0; i < len(t.branches) && c.remaining >= 0; i++ {
			if c.matches(t.branches[i], v) {
				return true
			}
		}
		return false
	}

	switch v := v.(type) {
	case bool:
		return t.kind == "boolean"
	case string:
		return slices.Contains([]string{"string", "bytes", "enum", "fixed"}, t.kind)
	case json.Number:
		return numberMatches(t.kind, v)
	case []any:
		return t.kind == "array" && !slices.ContainsFunc(v, func(item any) bool { return !c.matches(t.element, item) })
	case jsonObject:
		return c.matchesObject(t, v)
	}
	return t.kind == "null"
}

func numberMatches(kind string, v json.Number) bool {
	if kind == "float" || kind == "double" {
		return true
	}

	n, err := v.Int64()
	fitsInt := n == int64(int32(n))
	return err == nil && (kind == "long" || (kind == "int" && fitsInt))
}

func (c *defaultChecker) matchesObject(t *avroType, o jsonObject) bool {
	if t.kind == "map" {
		return !slices.ContainsFunc(o, func(m jsonMember) bool { return !c.matches(t.element, m.value) })
	}

	c.remaining -= len(t.fields)
	members := o.byKey()
	for _, f := range t.fields {
		v, ok := members[f.name]
		if !ok && !f.hasDefault {
			return false
		}
		if ok && !c.matches(f.typ, v) {
			return false
		}
	}
	return t.kind == "record"
}
