package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func TestIntegerFlagsAreDecimal(t *testing.T) {
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !strings.Contains(f.Value.Type(), "int") {
				return
			}

			err := f.Value.Set("010")
			if got := strings.Trim(f.Value.String(), "[]"); err != nil || got != "10" {
				t.Errorf("%s --%s 010: got %s and error %v, want 10", c.CommandPath(), f.Name, got, err)
			}
		})

		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	check(rootCommand())
}

func TestIntegerFlagNotations(t *testing.T) {
	for _, c := range []struct{ command, flag, text, want string }{
		{"group reset", "shift", "-010", "-10"},
		{"group reset", "shift", "09", "9"},
		{"group reset", "shift", "00", "0"},
		{"group reset", "shift", "0_10", "10"},
		{"group reset", "shift", "1_000", "1000"},
		{"group reset", "shift", "0x10", "16"},
		{"consume", "partition", "0,08,010,100", "[0,8,10,100]"},
	} {
		command, _, err := rootCommand().Find(strings.Fields(c.command))
		if err != nil {
			t.Fatal(err)
		}

		err = command.ParseFlags([]string{"--" + c.flag, c.text})
		if got := command.Flag(c.flag).Value.String(); err != nil || got != c.want {
			t.Errorf("%s --%s %s: got %s and error %v, want %s", c.command, c.flag, c.text, got, err, c.want)
		}
	}
}
