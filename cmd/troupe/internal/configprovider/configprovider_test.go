package configprovider

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestResolve(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	write := func(name, text string) error { return os.WriteFile(name, []byte(text), 0o600) }
	if err := errors.Join(
		os.Mkdir("ok", 0o700), os.Mkdir("ok2", 0o700), write("ok/props", "a:hunter2\nb\\:c=$1"),
		write("ok/raw", "hunter2\n"), write("ok/bad", `a=hunter2\uZZ`), write("ok2/props", "a=hunter2"),
		write("ok/large", strings.Repeat("x", maxFileBytes+1)),
		os.Symlink("raw", "ok/link"), os.Symlink("../ok2/props", "ok/escape"),
	); err != nil {
		t.Fatal(err)
	}
	set, err := New(map[string]string{
		"config.providers":                             "env, file,dir,any",
		"config.providers.env.class":                   classPrefix + "EnvVarConfigProvider ",
		"config.providers.env.param.allowlist.pattern": "A|K_.*",
		"config.providers.file.class":                  classPrefix + "FileConfigProvider",
		"config.providers.file.param.allowed.paths":    filepath.Join(root, "ok"),
		"config.providers.dir.class":                   classPrefix + "DirectoryConfigProvider",
		"config.providers.dir.param.allowed.paths":     filepath.Join(root, "ok"),
		"config.providers.any.class":                   classPrefix + "FileConfigProvider",
	}, []string{"A=hunter2", "AB=hunter2", "K_EMPTY=", "K_NESTED=hunter2${env:A}"})
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"<${env:A}|${env:K_EMPTY}|${file:ok/props:b:c}>": "<hunter2||$1>",
		"${dir:ok:link}":     "hunter2\n",
		"${any:ok2/props:a}": "hunter2",
		"${A}:{b}":           "${A}:{b}",
	} {
		if got, err := set.Resolve(text); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"${hunter2:x}":              "declare its provider",
		"${env:A}${env:K_UNSET}":    "not set",
		"${env:AB}":                 "allowlist.pattern",
		"${env:path:A}":             "does not accept a path",
		"${env:K_NESTED}":           "nesting",
		"${file:a}":                 "expected",
		"${file:ok/props:z}":        "does not exist",
		"${file:ok/bad:a}":          "properties format",
		"${file:ok/../ok2/props:a}": "outside allowed.paths",
		"${file:ok/escape:a}":       "outside allowed.paths",
		"${dir:ok:escape}":          "outside allowed.paths",
		"${dir:ok:../ok2/props}":    "expected",
		"${dir:ok:.}":               "not a regular file",
		"${dir:ok:large}":           "maximum size",
		"${dir:ok:missing}":         "unresolved",
	} {
		_, err := set.Resolve(text)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got error %v, want %q and no secret", text, err, want)
		}
	}
}

func TestNewRejectsInvalidProviders(t *testing.T) {
	for _, c := range [][3]string{
		{"Vault", "allowed.paths", ""},
		{"EnvVar", "allowlist.pattern", "("},
		{"EnvVar", "allowlist.pattern", "${p:X}"},
		{"File", "allowed.path", "/"},
		{"File", "allowed.paths", "."},
		{"File", "allowed.paths", ","},
		{"Directory", "allowed.paths", filepath.Join(t.TempDir(), "missing")},
	} {
		if _, err := New(map[string]string{
			"config.providers":                 "p",
			"config.providers.p.class":         classPrefix + c[0] + "ConfigProvider",
			"config.providers.p.param." + c[1]: c[2],
		}, nil); err == nil {
			t.Errorf("%q was accepted", c)
		}
	}
}

func TestResolveAllRemovesProviderSettings(t *testing.T) {
	settings := map[string]string{
		"config.providers": "e", "config.providers.e.class": classPrefix + "EnvVarConfigProvider", "a": "${e:A}",
	}
	if err := ResolveAll(settings, []string{"A=1"}); err != nil || len(settings) != 1 || settings["a"] != "1" {
		t.Errorf("got %v, %v, want only a=1", settings, err)
	}
}
