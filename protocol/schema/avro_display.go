package schema

import (
	"encoding/json"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/avro"
)

// avroScalarCodecs returns the codec that prints each scalar kind.
var avroScalarCodecs = sync.OnceValue(func() map[string]*avro.Schema {
	codecs := map[string]*avro.Schema{}
	for _, kind := range avroPrimitives {
		codecs[kind] = avro.MustParse(`"` + kind + `"`)
	}
	codecs["enum"] = codecs["string"]
	codecs["fixed"] = codecs["bytes"]
	return codecs
})

// avroDisplay converts a value that was decoded with tagged unions to ordered JSON.
type avroDisplay struct {
	budget *sizeBudget
	err    error // first failure
}

// verbatimJSON is text that appendJSON does not quote.
type verbatimJSON string

func (d *avroDisplay) value(t *avroType, v any) any {
	if v == nil || d.err != nil {
		return nil
	}

	members, _ := v.(map[string]any)
	var o jsonObject
	switch t.kind {
	case "array":
		return jsonArray(v.([]any), func(item any) any { return d.value(t.element, item) })
	case "record":
		for _, f := range t.fields {
			o.add(f.name, d.value(f.typ, members[f.name]))
		}
	case "map":
		for _, key := range slices.Sorted(maps.Keys(members)) {
			o.add(key, d.value(t.element, members[key]))
		}
	case "union":
		for name, member := range members {
			o.add(name, d.value(t.branches[t.branchIndex(name)], member))
		}

		// Without its tag, a decimal is indistinguishable from other numbers.
		isNullablePair := len(t.branches) == 2 && t.branchIndex("null") >= 0
		if !t.hasDecimal || len(t.branches) == 1 || isNullablePair {
			return o[0].value
		}
	default:
		return d.scalar(t, v)
	}
	return o
}

func (d *avroDisplay) scalar(t *avroType, v any) any {
	text, err := avroScalarCodecs()[t.kind].EncodeJSON(v)
	d.err = err
	if t.decimal == nil {
		return verbatimJSON(text)
	}

	d.budget.remaining -= t.decimal.precision
	if d.budget.remaining < 0 {
		d.err = errLargeValue
	}

	if number := t.decimal.format(v.([]byte)); number != "" {
		return json.Number(number)
	}
	return jsonObject{{key: rawDecimalKey, value: verbatimJSON(text)}}
}
