package recordcodec

import (
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
)

func checkMatches(t *testing.T, r batch.Record, cases map[Filter]bool) {
	t.Helper()
	for f, want := range cases {
		if got := NewMatcher(f).Matches(r, Decoded{}, Decoded{}); got != want {
			t.Errorf("%+v: got %t, want %t", f, got, want)
		}
	}
}

func TestFilterMatchesDisplayedText(t *testing.T) {
	r := batch.Record{Key: []byte("stored key"), Value: []byte("stored, value")}
	key, value := Decoded{JSON: []byte(`{"id":7}`)}, Decoded{JSON: []byte(`{"name":"Ann Lee","tags":[1,2]}`)}
	for f, want := range map[Filter]bool{
		{Text: `{ "name": "Ann Lee", "tags": [ 1`}: true, {Text: `Lee", "ta`}: true, {Text: `"id": 7`}: true,
		{Text: "AnnLee"}: false, {Text: "An n"}: false, {Text: "stored, v"}: true, {Text: "stored,v"}: false,
		{Key: `{ "id": 7 }`}: true, {Key: "stored key"}: true, {Key: `{"id":70}`}: false, {Key: "7"}: false,
		{Field: "name=Ann Lee"}: true, {Field: "tags=[1, 2]"}: true, {Field: "id=7"}: true, {Field: "id=8"}: false,
	} {
		if got := NewMatcher(f).Matches(r, key, value); got != want {
			t.Errorf("%+v: got %t, want %t", f, got, want)
		}
	}
}

func TestFilterIgnoresJSONEscapes(t *testing.T) {
	escaped := `{"n\u00e4me": "M\u00fcller \ud83d\ude00", "url": "a\/b", "path": "C:\\new"}`
	plain := `{"näme":"Müller 😀","url":"a/b","path":"C:\\new"}`
	for _, data := range []string{escaped, plain} {
		checkMatches(t, batch.Record{Key: []byte(data), Value: []byte(data)}, map[Filter]bool{
			{Text: "Müller"}: true, {Text: `M\u00FCller`}: true, {Text: `"näme" : "Müller 😀"`}: true,
			{Text: "a/b"}: true, {Text: `C:\\new`}: true, {Text: `C:\new`}: true, {Text: "Muller"}: false,
			{Field: "näme=Müller 😀"}: true, {Field: `näme="Müller 😀"`}: true, {Field: "näme=Müller"}: false,
			{Field: `url=a\/b`}: true, {Field: `path=C:\new`}: true,
			{Key: escaped}: true, {Key: plain}: true,
		})
	}
}

func TestFilterMatchesControlSymbolsAndHex(t *testing.T) {
	checkMatches(t, batch.Record{Key: []byte("customer-7\r"), Value: []byte("a\u202eb\x7f AB")}, map[Filter]bool{
		{Key: "customer-7␍"}: true, {Key: "customer-7"}: false, {Text: "a⟨202E⟩b␡"}: true, {Text: "41 42"}: false,
	})
	checkMatches(t, batch.Record{Key: []byte{0, 0, 0, 42}}, map[Filter]bool{
		{Key: "00 00 00 2a"}: true, {Key: "00 2a"}: false, {Text: "00 2A"}: true, {Text: "00"}: false,
	})
}

func TestFilterFieldPaths(t *testing.T) {
	const order = `{"note": "}]\",", "ratio": NaN, "none": [], "empty": {}, "customer": {"id": 4242},
		"items": [{"sku": "a", "sizes": [[1], [2, 3]]}, {"sku": "b", "2nd": true}], "tags": ["x", "y z"],
		"http.status": 200, "byYear": {"2026": 1}, "$ref": "r"}`
	for condition, want := range map[string]bool{
		"customer.id=4242": true, " customer.id = 4242 ": true, "customer.id=424": false, "id=4242": false,
		"$.customer.id=4242": true, ".customer.id=4242": true, "customer.i": false, "customerid": false,
		"items.sku=b": true, "items[].sku=b": true, "items[*].sku=b": true, "items.*.sku=b": true, "items.sku=c": false,
		"items.0.sku=a": true, "items[0].sku=a": true, "items.0.sku=b": false, "items[1].sku=b": true, "items.2": false,
		"items.2nd=true": true, "items.sizes[1][1]=3": true, "items.sizes.0.0=2": false,
		"tags=y z": true, "tags=y": false, "tags[0]=x": true, `tags=["x","y z"]`: true,
		"none": true, "none[0]": false, "none=": false, "empty={}": true, "empty.a": false,
		"http.status=200": true, "byYear.2026=1": true, "$ref=r": true, "ratio=NaN": true,
	} {
		checkMatches(t, batch.Record{Value: []byte(order)}, map[Filter]bool{{Field: condition}: want})
	}
	checkMatches(t, batch.Record{Value: []byte(`[{"id":1},{"id":2}]`)}, map[Filter]bool{
		{Field: "id=2"}: true, {Field: "[0].id=2"}: false, {Field: "$[1].id=2"}: true,
	})
}

func TestFilterComparesNumbersByValue(t *testing.T) {
	// The numbers of a class are equal to each other, and to no other number.
	classes := [][]string{
		{"5", "5.0", "5.00", "0.5e1", "50E-1", "5e+0"}, {"-5", "-5.0"}, {"50", "5e1"}, {"0.05", "5e-2"}, {"05"},
		{"0", "-0", "0.0", "0e9"}, {"9007199254740992"}, {"9007199254740993", "9007199254740993.0"}, {"1e999999999"},
	}
	for i, class := range classes {
		for _, stored := range class {
			cases := map[Filter]bool{}
			for j, other := range classes {
				for _, typed := range other {
					cases[Filter{Field: "t=" + typed}], cases[Filter{Field: "list=" + typed}] = i == j, i == j
				}
			}
			checkMatches(t, batch.Record{Value: []byte(`{"t":` + stored + `,"list":[` + stored + `]}`)}, cases)
		}
	}
	checkMatches(t, batch.Record{Value: []byte(`{"t":"5.0"}`)}, map[Filter]bool{{Field: "t=5"}: false})
}

func TestFilterSearchesLargeAndDeepValues(t *testing.T) {
	large := `{"padding": "` + strings.Repeat("x", 2<<20) + `", "a": {"b": {"id": 7}}}`
	checkMatches(t, batch.Record{Value: []byte(large)}, map[Filter]bool{{Field: "a.b.id=7"}: true, {Text: `"id":7`}: true})

	deep := strings.Repeat(`{"a":`, 20) + "7" + strings.Repeat("}", 20)
	checkMatches(t, batch.Record{Value: []byte(deep)}, map[Filter]bool{{Field: strings.Repeat("a.", 19) + "a=7"}: true})
	checkMatches(t, batch.Record{Value: []byte(strings.Repeat("[", 1<<20))}, map[Filter]bool{{Field: "a"}: false})
}

func TestFilterHeadersAndTimeRange(t *testing.T) {
	r := batch.Record{Timestamp: 1000, Headers: []batch.Header{{Key: "source", Value: []byte("web")}}}
	checkMatches(t, r, map[Filter]bool{
		{Header: "source = web"}: true, {Header: "source=we"}: false,
		{Since: time.UnixMilli(1000)}: true, {Since: time.UnixMilli(1001)}: false,
		{Until: time.UnixMilli(1001)}: true, {Until: time.UnixMilli(1000)}: false,
	})
}

func TestFilterValidate(t *testing.T) {
	for f, isValid := range map[Filter]bool{
		{}: true, {Field: "a=<b>!="}: true, {Field: `a="=b"`}: true, {Field: "dc:title"}: true,
		{Field: "a=b: 7"}: true, {Field: "a.b: x"}: false, {Field: `"a":"x"`}: false, {Field: "a.b:7"}: false,
		{Field: "a>1"}: false, {Field: "a <= 1"}: false, {Field: "a != 1"}: false, {Field: "a == 1"}: false,
		{Since: time.UnixMilli(1), Until: time.UnixMilli(2)}: true,
		{Since: time.UnixMilli(2), Until: time.UnixMilli(2)}: false,
	} {
		if err := f.Validate(); (err == nil) != isValid {
			t.Errorf("%+v: got error %v, want valid=%t", f, err, isValid)
		}
	}
}

// Stored data can be cut or malformed anywhere.
func TestFilterToleratesMalformedJSON(t *testing.T) {
	const data = `{"a":[{"b":"\ud83d\ude00\"\\"},[1,{}]],"\u0061":{"b":"\u12"}}`
	for _, f := range []Filter{{Field: "a.b=x"}, {Field: "a[1]=x"}, {Text: "x y"}, {Text: "x"}, {Key: `["x"]`}} {
		for i := range len(data) {
			for _, damaged := range []string{data[:i], data[i:], data[:i] + data[i+1:]} {
				checkMatches(t, batch.Record{Key: []byte(damaged)}, map[Filter]bool{f: false})
			}
		}
	}
}
