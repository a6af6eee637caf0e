package javatools

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// Version is the Apache Kafka version of the tools.
const Version = "4.4.0"

// Java is a helper process with Kafka on its class path. It exchanges newline-delimited JSON
// requests and responses.
type Java struct {
	t    testing.TB
	in   *json.Encoder
	out  *bufio.Reader
	log  bytes.Buffer
	file string // the program's source file
}

// Jars returns the directory that holds Kafka.
func Jars(t testing.TB) string {
	t.Helper()
	dir, err := cluster.KafkaJars(t.Context(), Version)
	if err != nil {
		t.Fatalf("get the jars of Kafka %s: %v", Version, err)
	}
	return dir
}

// StartJava runs a Java source file until test cleanup.
func StartJava(t testing.TB, file string) *Java {
	t.Helper()

	cmd := exec.Command("java", "-Xmx256m", "-cp", filepath.Join(Jars(t), "*"), file)
	j := &Java{t: t, file: file}
	cmd.Stderr = &j.log
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		t.Fatalf("create the pipes of java %s: %v", file, err)
	}

	if err := cmd.Start(); err != nil {
		t.Fatalf("start java %s: %v", file, err)
	}
	t.Cleanup(func() {
		in.Close()
		_, _ = io.Copy(io.Discard, out)
		if err := cmd.Wait(); err != nil {
			t.Errorf("java %s exited: %v\n%s", file, err, &j.log)
		}
	})

	j.in = json.NewEncoder(in)
	j.out = bufio.NewReaderSize(out, 1<<20)
	return j
}

// Call sends a request and decodes the response. It fails the test on error.
func (j *Java) Call(request, response any) {
	j.t.Helper()

	if err := j.in.Encode(request); err != nil {
		j.t.Fatalf("send the request %+v to java %s: %v", request, j.file, err)
	}

	line, err := j.out.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, response)
	}
	if err != nil {
		j.t.Fatalf("read the response of java %s: %v: %s\n%s", j.file, err, line, &j.log)
	}
}
