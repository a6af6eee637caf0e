package perftest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// payloads are what is written.
type payloads struct {
	size, keys, seed int64
	file, delimiter  string
	monotonic        bool
	distribution     string

	random  *rand.Rand
	letters []byte   // from which values of a size are cut
	lines   [][]byte // of the file
	largest int      // of the values, or more
}

// lettersBytes is after how many bytes values come again: later than a codec remembers.
const lettersBytes = 8 << 20

func (p *payloads) flags(c *cobra.Command) {
	f := c.Flags()
	f.Int64Var(&p.size, "record-size", 0, "values are so many letters, by chance")
	f.StringVar(&p.file, "payload-file", "", "values are lines of this file, by chance")
	f.BoolVar(&p.monotonic, "payload-monotonic", false, "values are 0, 1, 2 and so on")
	c.MarkFlagsOneRequired("record-size", "payload-file", "payload-monotonic")
	c.MarkFlagsMutuallyExclusive("record-size", "payload-file", "payload-monotonic")
	f.StringVar(&p.delimiter, "payload-delimiter", `\n`, "a regular expression, what is between the lines of that file")
	f.StringVar(&p.distribution, "key-distribution", "none", "keys are numbers: range (in turn) or random")
	f.Int64Var(&p.keys, "record-key-range", 0, "how many keys there are")
	f.Int64Var(&p.seed, "random-seed", 0, "another one makes other choices")
}

// prepare does what is not to be measured.
func (p *payloads) prepare(out io.Writer) error {
	p.random, p.largest = rand.New(rand.NewPCG(uint64(p.seed), 0)), len(strconv.Itoa(math.MaxInt))
	switch {
	case p.distribution == "range" || p.distribution == "random":
		if err := bounded("record-key-range", p.keys, 1, math.MaxInt32); err != nil {
			return err
		}
	case p.distribution != "none" || p.keys != 0:
		return cli.Usagef("--key-distribution is none, or with --record-key-range range or random")
	}
	if p.file != "" {
		return p.read(out)
	}
	if p.monotonic {
		return nil
	}
	if err := bounded("record-size", p.size, 1, javacompat.MostBytes); err != nil {
		return err
	}
	p.letters, p.largest = make([]byte, max(lettersBytes/p.size, 1)*p.size), int(p.size)
	for i := range p.letters {
		p.letters[i] = byte('A' + p.random.IntN(26))
	}
	return nil
}

func (p *payloads) read(out io.Writer) error {
	between, wrong := regexp.Compile(p.delimiter)
	text, err := os.ReadFile(p.file)
	name, _ := filepath.Abs(p.file) // it is only said
	if err = errors.Join(wrong, err); err != nil {
		return cli.Usagef("--payload-file: %w", err)
	}
	for _, line := range between.Split(string(text), -1) {
		p.lines, p.largest = append(p.lines, []byte(line)), max(p.largest, len(line))
	}
	for len(p.lines) > 0 && len(p.lines[len(p.lines)-1]) == 0 { // as Java's split
		p.lines = p.lines[:len(p.lines)-1]
	}
	if len(p.lines) == 0 {
		return cli.Usagef("--payload-file: there is nothing in %s", p.file)
	}
	fmt.Fprintf(out, "Reading payloads from: %s\nNumber of records read: %d\n", name, len(p.lines))
	return nil
}

// value is that of the record that has so many before it.
func (p *payloads) value(before int64) []byte {
	switch {
	case p.lines != nil:
		return p.lines[p.random.IntN(len(p.lines))]
	case p.monotonic:
		return strconv.AppendInt(nil, before, 10)
	}
	at := before % (int64(len(p.letters)) / p.size) * p.size
	return p.letters[at : at+p.size]
}

func (p *payloads) key(before int64) []byte {
	switch p.distribution {
	case "range":
		return strconv.AppendInt(nil, before%p.keys, 10)
	case "random":
		return strconv.AppendInt(nil, p.random.Int64N(p.keys), 10)
	}
	return nil
}

// filled is one letter so many times; nil for none.
func filled(letter byte, n int64) []byte {
	if n <= 0 {
		return nil
	}
	return bytes.Repeat([]byte{letter}, int(n))
}
