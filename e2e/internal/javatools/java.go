package javatools

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// Version is the Apache Kafka whose programs run.
const Version = "4.4.0"

// Java is a program beside Kafka's own, in a process that answers a line of JSON by another.
type Java struct {
	t   testing.TB
	in  *json.Encoder
	out *bufio.Reader
	log bytes.Buffer
}

// Jars returns the directory that holds Kafka.
func Jars(t testing.TB) string {
	t.Helper()
	dir, err := cluster.KafkaJars(t.Context(), Version)
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// StartJava starts the program in a file, which ends with the test.
func StartJava(t testing.TB, file string) *Java {
	t.Helper()
	cmd := exec.Command("java", "-Xmx256m", "-cp", filepath.Join(Jars(t), "*"), file)
	j := &Java{t: t}
	cmd.Stderr = &j.log
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if inErr != nil || outErr != nil {
		t.Fatal(inErr, outErr)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		in.Close()
		_, _ = io.Copy(io.Discard, out)
		if err := cmd.Wait(); err != nil {
			t.Errorf("%v\n%s", err, &j.log)
		}
	})
	j.in, j.out = json.NewEncoder(in), bufio.NewReaderSize(out, 1<<20)
	return j
}

// Ask sends a question, and reads the answer.
func (j *Java) Ask(question, answer any) {
	j.t.Helper()
	if err := j.in.Encode(question); err != nil {
		j.t.Fatal(err)
	}
	line, err := j.out.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, answer)
	}
	if err != nil {
		j.t.Fatalf("%v: %s\n%s", err, line, &j.log)
	}
}
