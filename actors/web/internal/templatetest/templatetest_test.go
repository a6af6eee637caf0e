package templatetest

import (
	"html/template"
	"reflect"
	"strings"
	"testing"
	"time"
)

type row struct {
	Name string
	At   time.Time
}

type frame struct {
	Body   any
	Rows   []*row
	Err    error
	Share  float64
	Offset *int64
	Titled titled
}

// titled has a method that shadows an embedded field.
type titled struct{ row }

func (*titled) Name() string { return "another" }

func TestCheckFindsErrorsInEveryBranch(t *testing.T) {
	functions := template.FuncMap{
		"upper": strings.ToUpper, "first": func(all []*row) *row { return all[0] },
		"count": func(any) string { return "" },
	}
	for text, want := range map[string]string{
		`{{range $i, $r := .Rows}}{{$i}}{{upper $r.Name}}{{.Name | upper}}{{$.Body.At}}{{else}}{{len .Rows}}{{end}}`: "",
		`{{define "x"}}{{.Name}}{{end}}{{with first .Rows}}{{template "x" .}}{{end}}{{(first .Rows).At}}`:            "",

		`{{.Body.At.UTC.IsZero}}{{upper .Err.Error}}`:          "",
		`{{if false}}{{.Body.At.IsNever}}{{end}}`:              "time.Time has no field IsNever",
		`{{upper .Body.At.IsZero}}`:                            "upper takes string, not bool",
		`{{.Body.At.Format}}`:                                  "must take no arguments",
		`{{if true}}{{else if .Body.At.wall}}{{end}}`:          "has no field wall",
		`{{range .Rows}}{{else}}{{.Name}}{{end}}`:              "frame has no field Name",
		`{{with .Body}}{{.Rows}}{{end}}`:                       "row has no field Rows",
		`{{$b := .Body}}{{range .Rows}}{{upper $b.At}}{{end}}`: "upper takes string, not time.Time",
		`{{range $i, $r := .Rows}}{{$i | upper}}{{end}}`:       "upper takes string, not int",
		`{{define "x"}}{{$.Name}}{{end}}{{template "x" .}}`:    "frame has no field Name",
		`{{if and .Rows (eq (first .Rows).Names "")}}{{end}}`:  "has no field Names",
		`{{upper}}`:              "takes 1 arguments",
		`{{.Body.Name 1}}`:       "is not a function",
		`{{range .Body}}{{end}}`: "is not a slice",
		`{{if false}}{{template "missing" .}}{{end}}`: "no template",

		`{{if and (ge .Share 0.0) (eq (len .Rows) 1 2) (not .Err)}}{{or .Body.Name "-"}}{{end}}`: "",

		`{{.Titled.Name}}`: "has a method Name",
		`{{.Err.Name}}`:    "error has no field Name",
		`{{define "x"}}{{.Name}}{{end}}{{template "x"}}`: "noValue has no field Name",
		`{{with or .Body .Body.At}}{{.Name}}{{end}}`:     "ambiguousType has no field Name",
		`{{$r := .Body}}{{if .Err}}{{$r = .}}{{end}}`:    "$r is *templatetest.row, not",
		`{{upper 1}}`:                   "upper takes string, not int",
		`{{if ge .Share 0}}{{end}}`:     "ge does not accept [float64 int]",
		`{{if eq .Body.Name 0}}{{end}}`: "eq does not accept [string int]",
		`{{len .Share}}`:                "len does not accept",

		`{{.Err}}{{print .Share}}`: "",
		`{{count .Offset}}`:        "count has an untyped parameter",
		`{{print .Offset}}`:        "cannot print *int64",
		`{{.Rows}}`:                "cannot print []*templatetest.row",
	} {
		page := Page{
			template.Must(template.New("page").Funcs(functions).Parse(text)), functions, reflect.TypeFor[frame](),
			reflect.TypeFor[*row](),
		}
		if err := page.Check(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
