package apifuzz

import (
	"bytes"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// extreme is a value at the edge of a type: what it is called, and how a field is set to it.
type extreme struct {
	name string
	set  func(v reflect.Value)
	// id is set instead, if there is one: what only whoever asks knows
	id func(*validreq.Client) [16]byte
}

// to sets a field of a request.
func (e extreme) to(v reflect.Value, h *validreq.Client) {
	if e.id != nil {
		v.Set(reflect.ValueOf(e.id(h)))
		return
	}
	e.set(v)
}

// heavy reports whether it makes a request of megabytes. Most of these are refused unread, and one
// takes as long as a hundred others.
func (e extreme) heavy() bool {
	return strings.Contains(e.name, "million") || strings.Contains(e.name, "MB") || strings.Contains(e.name, "10000")
}

// extremes are those of the field's type, and of what it means.
func (f field) extremes() []extreme {
	return append(extremesOf(f.typ), boundaryValues(f.path[strings.LastIndexByte(f.path, '.')+1:], f.typ)...)
}

func extremesOf(t reflect.Type) []extreme {
	switch {
	case t == reflect.TypeFor[kmsg.Tags]():
		return tagged
	case t == reflect.TypeFor[[16]byte]():
		return ids
	case t.Kind() == reflect.Bool:
		return booleans
	case t.Kind() == reflect.String:
		return texts
	case t.Kind() == reflect.Float64:
		return floats
	case t.Kind() == reflect.Pointer:
		return nullable(t)
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return blobs
	case t.Kind() == reflect.Slice:
		return arrays
	case t.Kind() >= reflect.Int && t.Kind() <= reflect.Int64:
		return integers(t.Bits())
	case t.Kind() >= reflect.Uint && t.Kind() <= reflect.Uint64:
		return []extreme{{name: "max", set: func(v reflect.Value) { v.SetUint(math.MaxUint64 >> (64 - t.Bits())) }}}
	}
	return nil
}

func integers(bits int) (all []extreme) {
	top := int64(math.MaxInt64) >> (64 - bits)
	for _, n := range []int64{0, -1, -2, 1, 1000, top, top - 1, -top - 1} {
		if n <= top {
			all = append(all, extreme{name: fmt.Sprint(n), set: func(v reflect.Value) { v.SetInt(n) }})
		}
	}
	return append(all,
		extreme{name: "one more", set: func(v reflect.Value) { v.SetInt(v.Int() + 1) }},
		extreme{name: "one less", set: func(v reflect.Value) { v.SetInt(v.Int() - 1) }})
}

var booleans = []extreme{
	{name: "true", set: func(v reflect.Value) { v.SetBool(true) }},
	{name: "false", set: func(v reflect.Value) { v.SetBool(false) }},
}

var floats = []extreme{
	{name: "NaN", set: func(v reflect.Value) { v.SetFloat(math.NaN()) }},
	{name: "-1", set: func(v reflect.Value) { v.SetFloat(-1) }},
	{name: "+Inf", set: func(v reflect.Value) { v.SetFloat(math.Inf(1)) }},
}

var ids = []extreme{
	{name: "no id", set: func(v reflect.Value) { v.SetZero() }},
	{name: "nobody's id", set: func(v reflect.Value) { v.Set(reflect.ValueOf([16]byte{1, 2, 3})) }},
	{name: "an internal topic's id", id: (*validreq.Client).Internal},
	{name: "a deleted topic's id", id: (*validreq.Client).Gone},
	{name: "all ones", set: func(v reflect.Value) { v.Set(reflect.ValueOf([16]byte(bytes.Repeat([]byte{255}, 16)))) }},
}

// nullable are null and, of what is no structure, the extremes of what may stand there.
func nullable(t reflect.Type) []extreme {
	all := []extreme{{name: "null", set: func(v reflect.Value) { v.SetZero() }}}
	if t.Elem().Kind() == reflect.Struct {
		return all
	}
	for _, e := range extremesOf(t.Elem()) {
		all = append(all, extreme{name: e.name, set: func(v reflect.Value) {
			v.Set(reflect.New(t.Elem()))
			e.set(v.Elem())
		}})
	}
	return all
}

// Extremes that Products are made of.
const (
	longName      = "250 letters"
	longestString = "32767 bytes"
	manyOthers    = "10000 others"
)

var texts = func() (all []extreme) {
	for name, s := range map[string]string{
		"": "", ".": ".", longName: strings.Repeat("x", 250), longestString: strings.Repeat("x", 32767),
		"no UTF-8": "\xff\xfe\xfd", "zeros": "\x00\x00", "__consumer_offsets": "__consumer_offsets", "__meta": "__meta",
		"a path": "../../etc/passwd", "1 MB": strings.Repeat("x", 1<<20), "100 KB": strings.Repeat("x", 100_000), "a pattern": "(a+)+$", "a script": "<script>alert(1)</script>\r\n\x1b[31m",
		"a number": "-9223372036854775808",
	} {
		all = append(all, extreme{name: name, set: func(v reflect.Value) { v.SetString(s) }})
	}
	return inOrder(all)
}()

var blobs = func() []extreme {
	blob := func(name string, b []byte) extreme {
		return extreme{name: name, set: func(v reflect.Value) { v.SetBytes(b) }}
	}
	all := []extreme{
		blob("null", nil), blob("empty", []byte{}), blob("a byte", []byte{7}), blob("zeros", make([]byte, 61)),
		blob("1 MB of zeros", make([]byte, 1<<20)), blob("100 KB of zeros", make([]byte, 100_000)), blob("1 MB of ones", bytes.Repeat([]byte{255}, 1<<20)),
		{name: "ten times", set: func(v reflect.Value) { v.SetBytes(bytes.Repeat(v.Bytes(), 10)) }},
		{name: "half of it", set: func(v reflect.Value) { v.SetBytes(v.Bytes()[:v.Len()/2]) }},
	}
	for at := 0; at < len(validreq.Batch); at += 3 {
		all = append(all, damaged(at, false), damaged(at, true))
	}
	return all
}()

// damaged has some bytes at their most. What is a batch has a right checksum then, if sound, so
// that it is not refused for that.
func damaged(at int, sound bool) extreme {
	name := fmt.Sprintf("7fffffff at %d", at)
	if sound {
		name += ", with a right checksum"
	}
	return extreme{name: name, set: func(v reflect.Value) {
		b := bytes.Clone(v.Bytes())
		copy(b[min(at, len(b)):], "\x7f\xff\xff\xff")
		if sound && len(b) >= batch.HeaderBytes {
			batch.Batch(b).SetCRC()
		}
		v.SetBytes(b)
	}}
}

// mostBytes is about the most that one array makes of a request: more than socket.request.max.bytes
// is refused unread.
const mostBytes = 48 << 20

// arrays are lengths of an array: all elements are the first one again, so that they are duplicates
// too.
var arrays = []extreme{
	{name: "null", set: func(v reflect.Value) { v.SetZero() }},
	{name: "empty", set: func(v reflect.Value) { v.Set(reflect.MakeSlice(v.Type(), 0, 0)) }},
	{name: "twice", set: func(v reflect.Value) { repeat(v, 2) }},
	{name: "1000 times", set: func(v reflect.Value) { repeat(v, 1000) }},
	{name: "1000 others", set: func(v reflect.Value) { repeat(v, 1000); number(v) }},
	{name: "10000 times", set: func(v reflect.Value) { repeat(v, 10_000) }},
	{name: "a million times", set: func(v reflect.Value) { repeat(v, 1_000_000) }},
	{name: manyOthers, set: func(v reflect.Value) { repeat(v, 10_000); number(v) }},
}

// repeat makes an array of n times its first element, or of as many as a request can hold.
func repeat(v reflect.Value, n int) {
	if v.Len() == 0 {
		return
	}
	n = min(n, mostBytes/max(size(v.Index(0)), 2))
	all := reflect.MakeSlice(v.Type(), n, n)
	for i := range n {
		all.Index(i).Set(v.Index(0))
	}
	v.Set(all)
}

// number makes elements differ: by their first string, or number, which is often their name.
func number(v reflect.Value) {
	for i := range v.Len() {
		numberOne(v.Index(i), i)
	}
}

func numberOne(v reflect.Value, i int) bool {
	switch {
	case v.Kind() == reflect.String:
		v.SetString(fmt.Sprintf("%s%d", v.String(), i))
		return true
	case v.CanInt():
		v.SetInt(int64(i) & (math.MaxInt64 >> (64 - v.Type().Bits())))
		return true
	case v.Kind() == reflect.Struct:
		for f := range v.NumField() {
			if v.Type().Field(f).IsExported() && numberOne(v.Field(f), i) {
				return true
			}
		}
	}
	return false
}

// size is about what a value takes in a request. An array's first element is the one that is set to
// extremes; the others are like its last, see repeat.
func size(v reflect.Value) (n int) {
	if t, is := v.Interface().(kmsg.Tags); is {
		t.Each(func(_ uint32, value []byte) { n += len(value) + 8 })
		return n + 1
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				n += size(v.Field(i))
			}
		}
		return n
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return v.Len() + 4
		}
		if v.Len() > 0 {
			n = size(v.Index(0))
		}
		if v.Len() > 1 {
			n += (v.Len() - 1) * size(v.Index(v.Len()-1))
		}
		return n + 4
	case reflect.Pointer:
		if v.IsNil() {
			return 1
		}
		return 1 + size(v.Elem())
	case reflect.String:
		return v.Len() + 2
	}
	return int(v.Type().Size())
}

var tagged = []extreme{
	{name: "10000 tags", set: func(v reflect.Value) { tag(v, 10_000, nil) }},
	{name: "a tag of 1 MB", set: func(v reflect.Value) { tag(v, 1, make([]byte, 1<<20)) }},
}

func tag(v reflect.Value, n int, value []byte) {
	var t kmsg.Tags
	for i := range n {
		t.Set(uint32(1000+i), value)
	}
	v.Set(reflect.ValueOf(t))
}

func inOrder(all []extreme) []extreme {
	slices.SortFunc(all, func(a, b extreme) int { return strings.Compare(a.name, b.name) })
	return all
}
