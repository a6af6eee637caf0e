package main

import (
	"encoding/csv"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Any client can choose a group ID, which then reaches an administrator's terminal or spreadsheet.
func TestGroupIDsStayText(t *testing.T) {
	f := newFileFixture(t)
	b, err := f.start(t, nil)
	if err != nil {
		t.Fatal(err)
	}
	client := writeInput(t, filepath.Join(f.dir, "client.properties"), "security.protocol=SASL_SSL\n"+
		"sasl.mechanism=PLAIN\nssl.truststore.type=PEM\n"+
		"ssl.truststore.location="+filepath.ToSlash(filepath.Join(f.dir, "ca.pem"))+"\n"+
		"sasl.jaas.config="+plainLogin+` username="admin" password="`+filePassword+`";`+"\n")
	admin := f.connection(b) + " -X sasl.password=" + filePassword
	reset := "kafka-consumer-groups --reset-offsets --bootstrap-server " + b.Addresses().Kafka[0].Advertised +
		" --command-config " + client
	mustRun := func(t *testing.T, line string, last ...string) string {
		t.Helper()
		output, code := runWithOutput(append(strings.Fields(line), last...)...)
		if code != 0 {
			t.Fatalf("%s: got code %d, want 0: %s", line, code, output)
		}
		return output
	}

	mustRun(t, "topic create orders -p 1"+admin)
	mustRun(t, "produce orders a"+admin)
	var selection []string
	for _, group := range []string{"büro", "=1+1", `"=1+1"`, "a;@b", "a\x1b[2J", "a\nb"} {
		selection = append(selection, "--group", group)
	}
	mustRun(t, reset+" --topic orders --to-latest --execute", selection...)

	t.Run("completion", func(t *testing.T) {
		output := mustRun(t, "__complete group describe"+admin, "")

		got, _, _ := strings.Cut(output, "\n:") // The directive follows the names.
		if want := "\"=1+1\"\n=1+1\na;@b\nbüro"; got != want {
			t.Errorf("got completions %q, want %q", got, want)
		}
	})

	t.Run("export", func(t *testing.T) {
		export := mustRun(t, reset+" --all-topics --to-current --dry-run --export", selection...)
		rows, err := csv.NewReader(strings.NewReader(export)).ReadAll()
		if err != nil {
			t.Fatal(err)
		}

		var got []string
		for _, row := range rows {
			got = append(got, row[0])
		}
		slices.Sort(got)
		want := []string{`"=1+1"`, `"\"=1+1\""`, `"a;@b"`, `"a\nb"`, `"a\x1b[2J"`, "büro"}
		if !slices.Equal(got, want) {
			t.Errorf("got group cells %q, want %q", got, want)
		}

		file := writeInput(t, filepath.Join(f.dir, "offsets.csv"), export)
		if again := mustRun(t, reset+" --dry-run --export --from-file "+file, selection...); again != export {
			t.Errorf("got the plan %q from the export, want %q", again, export)
		}
	})
}
