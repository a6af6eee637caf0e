package schema

import "slices"

// avroPromotions lists the other types that can read each writer type.
var avroPromotions = map[string][]string{
	"int":    {"long", "float", "double"},
	"long":   {"float", "double"},
	"float":  {"double"},
	"string": {"bytes"},
	"bytes":  {"string"},
}

// avroChecker applies Avro's schema resolution rules. The check in the Avro library has no cost
// limit and requires valid defaults, so it serves only as a reference in tests.
type avroChecker struct{ checker[*avroType] }

func (s *avroSchema) incompatibilities(writer typedSchema, _ bool) []string {
	var c avroChecker
	c.compareTypes(s.root, writer.(*avroSchema).root, "the top-level type")
	return c.run(c.compareNamed)
}

func (c *avroChecker) compareTypes(r, w *avroType, path string) {
	switch {
	case !c.charge(1):
		// run reports the exceeded limit.
	case w.kind == "union":
		for _, branch := range w.branches {
			c.compareTypes(r, branch, path)
		}
	case r.kind == "union":
		if branch := c.selectBranch(r, w); branch != nil {
			c.compareTypes(branch, w, path)
		} else {
			c.reportf("MISSING_UNION_BRANCH", path, "the reader's union has no branch for the writer's type %s", w)
		}
	case r.kind != w.kind:
		if !slices.Contains(avroPromotions[w.kind], r.kind) {
			c.reportf("TYPE_MISMATCH", path, "the reader's type %s cannot read the writer's type %s", r, w)
		}
	case r.element != nil:
		c.compareTypes(r.element, w.element, path)
	case r.name.short != w.name.short && !c.hasAlias(r, w.name):
		c.reportf("NAME_MISMATCH", path, "the reader's type %s needs an alias for the writer's type %s", r, w)
	case r.size != w.size:
		c.reportf("FIXED_SIZE_MISMATCH", path, "the reader's size is %d, but the writer's is %d", r.size, w.size)
	case !canReadDecimal(r.decimal, w.decimal):
		c.reportf("DECIMAL_MISMATCH", path, "the reader's type decimal(%d,%d) cannot read the writer's type "+
			"decimal(%d,%d): keep the scale, and do not reduce the precision",
			r.decimal.precision, r.decimal.scale, w.decimal.precision, w.decimal.scale)
	case r.name.short != "":
		c.enqueue(r, w)
	}
}

// canReadDecimal reports whether r reads every value of w correctly. Records contain only the
// unscaled integer, so a different scale multiplies each value by a power of ten.
//
// The Avro specification also requires equal precisions. A higher precision is allowed here because
// it changes no value, and connectors register it whenever a database column is widened.
func canReadDecimal(r, w *avroDecimal) bool {
	// As the specification requires, an invalid decimal counts as its underlying type.
	if r == nil || w == nil || r.precision == 0 || w.precision == 0 {
		return true
	}
	return r.scale == w.scale && r.precision >= w.precision
}

func (c *avroChecker) hasAlias(t *avroType, name avroName) bool {
	return c.charge(len(t.aliases)) && slices.Contains(t.aliases, name)
}

// selectBranch returns the branch that reads w, or nil. It prefers the full name, then an alias,
// then the first match by unqualified name or promotion.
func (c *avroChecker) selectBranch(union, w *avroType) (selected *avroType) {
	if i, ok := union.positions[w.branchKey()]; ok {
		return union.branches[i]
	}

	c.charge(len(union.branches))

	// Iterating backward leaves the first match in selected.
	for _, r := range slices.Backward(union.branches) {
		switch {
		case r.kind == w.kind && c.hasAlias(r, w.name):
			return r
		case r.kind == w.kind && r.name.short == w.name.short, slices.Contains(avroPromotions[w.kind], r.kind):
			selected = r
		}
	}
	return selected
}

// compareNamed compares the symbols of two enums or the fields of two records.
func (c *avroChecker) compareNamed(r, w *avroType) {
	c.charge(len(w.symbols))
	for _, symbol := range w.symbols {
		if _, ok := r.positions[symbol]; !ok && !r.hasDefault {
			c.reportf("MISSING_ENUM_SYMBOLS", r, "the reader has neither the symbol %s nor a default", symbol)
		}
	}

	for _, f := range r.fields {
		c.charge(1 + len(f.aliases))
		path := r.String() + "." + f.name
		i, found := w.positions[f.name]
		for _, alias := range f.aliases {
			if !found {
				i, found = w.positions[alias.String()]
			}
		}

		if found {
			c.compareTypes(f.typ, w.fields[i].typ, path)
		} else if !f.hasDefault {
			c.reportf("READER_FIELD_MISSING_DEFAULT_VALUE", path,
				"the writer does not have the field, so the reader needs a default")
		}
	}
}
