package schema

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
)

// avroPrinter prints a schema in the layout of Java's Schema.toString.
type avroPrinter struct {
	named        map[avroName]*avroType
	define       func(*avroType) bool // selects the named types to define at their first use; nil selects all
	normalize    bool                 // sort properties and aliases
	byValue      bool                 // use one spelling per number, and omit repeated aliases
	encodingOnly bool                 // omit defaults, aliases and properties
	comparing    bool                 // omit documentation, and refer to types by their full names
	defined      map[*avroType]bool
}

func (p avroPrinter) print(t *avroType) string {
	p.defined = map[*avroType]bool{}
	return string(appendJSON(nil, p.typeJSON(t, "")))
}

func (p avroPrinter) typeJSON(t *avroType, namespace string) any {
	switch {
	case t.kind == "union":
		return jsonArray(t.branches, func(branch *avroType) any { return p.typeJSON(branch, namespace) })
	case t.name.short != "":
		onlyReferenced := p.define != nil && !p.define(t)
		if p.defined[t] || onlyReferenced {
			return p.reference(t.name, namespace)
		}
		p.defined[t] = true
		return p.definitionJSON(t, namespace)
	case t.element == nil && len(t.properties) == 0:
		return t.kind
	}

	o := jsonObject{{key: "type", value: t.kind}}
	if t.element != nil {
		o.add(avroElementKeys[t.kind], p.typeJSON(t.element, namespace))
	}
	p.addValues(&o, t.properties)
	return o
}

// reference returns the shortest spelling that resolves to name within namespace.
func (p avroPrinter) reference(name avroName, namespace string) string {
	if p.comparing {
		return name.String()
	}

	isInScope := name.namespace == namespace && !slices.Contains(avroPrimitives, name.short)
	isUnshadowedGlobal := name.namespace == "" && p.named[avroName{namespace: namespace, short: name.short}] == nil
	if isInScope || isUnshadowedGlobal {
		return name.short
	}
	return name.namespace + "." + name.short
}

func (p avroPrinter) definitionJSON(t *avroType, namespace string) jsonObject {
	o := jsonObject{{key: "type", value: t.kind}, {key: "name", value: t.name.short}}
	if t.isError {
		o[0].value = "error"
	}
	if t.name.namespace != namespace {
		o.add("namespace", t.name.namespace)
	}
	if t.doc != nil && !p.comparing {
		o.add("doc", *t.doc)
	}

	switch t.kind {
	case "record":
		o.add("fields", jsonArray(t.fields, func(f *avroField) any { return p.fieldJSON(f, t.name.namespace) }))
	case "enum":
		o.add("symbols", jsonArray(t.symbols, func(s string) any { return s }))
	case "fixed":
		o.add("size", t.size)
	}

	if t.hasDefault {
		o.add("default", t.defaultValue)
	}
	p.addValues(&o, t.properties)
	p.addAliases(&o, t.aliases, t.name.namespace)
	return o
}

func (p avroPrinter) fieldJSON(f *avroField, namespace string) jsonObject {
	var o jsonObject
	o.add("name", f.name)
	o.add("type", p.typeJSON(f.typ, namespace))
	if f.doc != nil && !p.comparing {
		o.add("doc", *f.doc)
	}

	if f.hasDefault {
		value := f.defaultValue
		if p.byValue {
			value = f.unquotedDefault()
		}
		p.addValues(&o, jsonObject{{key: "default", value: value}})
	}

	if f.order != "" {
		o.add("order", f.order)
	}
	p.addAliases(&o, f.aliases, "")
	p.addValues(&o, f.properties)
	return o
}

// addValues appends members that hold arbitrary JSON.
func (p avroPrinter) addValues(o *jsonObject, members jsonObject) {
	if p.normalize {
		members = sortJSONKeys(members).(jsonObject)
	}
	if p.byValue {
		members = respellNumbers(members).(jsonObject)
	}
	if !p.encodingOnly {
		*o = append(*o, members...)
	}
}

func (p avroPrinter) addAliases(o *jsonObject, aliases []avroName, namespace string) {
	if len(aliases) == 0 || p.encodingOnly {
		return
	}

	names := make([]string, len(aliases))
	for i, alias := range aliases {
		names[i] = alias.short
		if alias.namespace != namespace {
			names[i] = alias.namespace + "." + alias.short
		}
	}

	if p.normalize {
		slices.Sort(names)
	}
	if p.byValue {
		names = slices.Compact(names)
	}
	o.add("aliases", jsonArray(names, func(s string) any { return s }))
}

// respellNumbers returns a copy of v in which equal numbers have one spelling. As in Java, integers
// are exact and other numbers have double precision.
func respellNumbers(v any) any {
	switch v := v.(type) {
	case []any:
		return jsonArray(v, respellNumbers)
	case jsonObject:
		var o jsonObject
		for _, m := range v {
			o.add(m.key, respellNumbers(m.value))
		}
		return o
	case json.Number:
		switch f, err := v.Float64(); {
		case f == 0: // including -0
			return 0
		case err != nil || !strings.ContainsAny(string(v), ".eE"):
			return v
		case f == math.Trunc(f) && math.Abs(f) < 1e21: // JavaScript prints these as integers
			return json.Number(strconv.FormatFloat(f, 'f', -1, 64))
		default:
			return f
		}
	}
	return v
}
