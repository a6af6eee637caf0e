package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"
	"go.yaml.in/yaml/v3"
)

// fileBytes is how long a file may be: as JSON it is longer, and has to fit an answer.
const fileBytes = answerBytes / 2

// draft is a schema as a command line gives it.
type draft struct {
	file, kind             string
	references, properties []string
	normalize              bool

	schema sr.Schema // once it is read
}

// kinds are the types of schemas by their names, and by how the names of their files end.
var kinds = map[string]sr.SchemaType{
	"avro": sr.TypeAvro, "avsc": sr.TypeAvro, "protobuf": sr.TypeProtobuf, "proto": sr.TypeProtobuf, "json": sr.TypeJSON,
}

func (d *draft) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVarP(&d.file, "schema", "s", "", "file with the schema; - is standard input")
	f.StringVarP(&d.kind, "type", "t", "", "avro, protobuf or json; default: as the file's name ends, in .avsc, .avro, .proto or .json")
	f.StringSliceVarP(&d.references, "references", "r", nil, "what it refers to, each NAME:SUBJECT:VERSION; or a file with the three in each line, or with a list of them in .json or .yaml")
	f.StringArrayVarP(&d.properties, "metadata-properties", "p", nil, "name=value, or an object of them in JSON: what is kept with it, such as its owner")
	f.BoolVar(&d.normalize, "normalize", false, "have the registry overlook how it is written, such as the order of names")
	_ = c.RegisterFlagCompletionFunc("type", cobra.FixedCompletions([]string{"avro", "protobuf", "json"}, cobra.ShellCompDirectiveNoFileComp))
}

// read makes the schema, before the registry's time begins: somebody may type it.
func (d *draft) read(c *cobra.Command, _ []string) (err error) {
	if d.file == "" {
		return errors.New("say which schema: --schema FILE, or --schema - for standard input")
	}
	kind, known := kinds[strings.ToLower(cmp.Or(d.kind, strings.TrimPrefix(filepath.Ext(d.file), ".")))]
	if !known {
		return errors.New("say what kind of schema it is: --type avro, protobuf or json")
	}
	d.schema.Type = kind
	if d.file == "-" {
		d.schema.Schema, err = readText(c.InOrStdin())
	} else {
		d.schema.Schema, err = readFile(d.file)
	}
	if err != nil {
		return fmt.Errorf("--schema: %w", err)
	}
	if d.schema.References, err = parseReferences(d.references); err != nil {
		return fmt.Errorf("--references: %w", err)
	}
	d.schema.SchemaMetadata, err = parseProperties(d.properties)
	return err
}

// normalizing has questions be about the schema in its normal form, if the flags say so.
func (d *draft) normalizing(ctx context.Context) context.Context {
	if d.normalize {
		return sr.WithParams(ctx, sr.Normalize)
	}
	return ctx
}

func readFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return readText(f)
}

func readText(r io.Reader) (string, error) {
	b, err := io.ReadAll(io.LimitReader(r, fileBytes+1))
	text := strings.TrimPrefix(string(b), "\ufeff") // as editors on Windows begin
	switch {
	case err != nil:
		return "", err
	case len(b) > fileBytes:
		return "", fmt.Errorf("it has more than %d MiB", fileBytes>>20)
	case strings.TrimSpace(text) == "":
		return "", errors.New("it is empty")
	case !utf8.ValidString(text):
		return "", errors.New("it is no text in UTF-8")
	}
	return text, nil
}

// reference is NAME:SUBJECT:VERSION. The name may be a URL, and the subject may say its context.
var reference = regexp.MustCompile(`^(.+?):((?::\.[^:]*:)?[^:]+):([1-9]\d{0,8})$`)

func parseReferences(given []string) (all []sr.SchemaReference, err error) {
	for _, one := range given {
		if m := reference.FindStringSubmatch(one); m != nil {
			n, _ := strconv.Atoi(m[3]) // it is digits
			all = append(all, sr.SchemaReference{Name: m[1], Subject: m[2], Version: n})
			continue
		}
		more, err := referencesIn(one)
		if err != nil {
			return nil, fmt.Errorf("%q is neither NAME:SUBJECT:VERSION nor a file of such: %w", one, err)
		}
		all = append(all, more...)
	}
	return all, nil
}

// referencesIn reads a file of references, as rpk has them.
func referencesIn(path string) (all []sr.SchemaReference, err error) {
	text, err := readFile(path)
	if err != nil {
		return nil, err
	}
	switch filepath.Ext(path) {
	case ".json":
		err = json.Unmarshal([]byte(text), &all)
	case ".yaml", ".yml":
		err = yaml.Unmarshal([]byte(text), &all)
	default:
		all = referencesByLine(text)
	}
	for i, one := range all {
		if err == nil && (one.Name == "" || one.Subject == "" || one.Version < 1) {
			err = fmt.Errorf("entry %d is not a name, a subject and the number of a version", i+1)
		}
	}
	return all, err
}

// referencesByLine has a reference for each line that is not empty; an empty one if it is none.
func referencesByLine(text string) (all []sr.SchemaReference) {
	for line := range strings.Lines(text) {
		switch words := strings.Fields(line); len(words) {
		case 0:
		case 3:
			n, _ := strconv.Atoi(words[2]) // 0 is no version
			all = append(all, sr.SchemaReference{Name: words[0], Subject: words[1], Version: n})
		default:
			all = append(all, sr.SchemaReference{})
		}
	}
	return all
}

func parseProperties(given []string) (*sr.SchemaMetadata, error) {
	if len(given) == 0 {
		return nil, nil
	}
	all := map[string]string{}
	for _, one := range given {
		name, value, pair := strings.Cut(one, "=")
		object := strings.HasPrefix(strings.TrimSpace(one), "{")
		switch {
		case object && json.Unmarshal([]byte(one), &all) == nil:
		case !object && pair && name != "":
			all[name] = value
		default:
			return nil, fmt.Errorf("--metadata-properties: %q is neither name=value nor an object of strings in JSON", one)
		}
	}
	return &sr.SchemaMetadata{Properties: all}, nil
}
