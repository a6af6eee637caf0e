package main

import (
	"io/fs"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// object is a part of an OpenAPI document or a JSON Schema.
type object = map[string]any

// schemaReader adds the properties of the schemas in one document to a nameSet.
type schemaReader struct {
	document object
	into     nameSet
}

func newSchemaReader(tree fs.FS, path string, into nameSet) (schemaReader, error) {
	r := schemaReader{into: into}
	text, err := fs.ReadFile(tree, path)
	if err != nil {
		return r, err
	}

	err = yaml.Unmarshal(text, &r.document) // JSON is also YAML.
	return r, err
}

// readAdminAPI adds the endpoints with their parameters and fields. A field is identified by its
// path in a body, because clients do not see the names of schemas.
func readAdminAPI(tree fs.FS, path string, into nameSet) error {
	r, err := newSchemaReader(tree, path, into)
	if err != nil {
		return err
	}

	for route, methods := range child(r.document, "paths") {
		for method, operation := range child(methods) {
			endpoint := publicName{kind: "admin endpoint", text: strings.ToUpper(method) + " " + route}
			into.add(endpoint)

			parameters, _ := child(operation)["parameters"].([]any)
			for _, parameter := range parameters {
				name, _ := r.resolve(parameter)["name"].(string)
				into.add(publicName{"parameter", endpoint.text, name}, endpoint)
			}

			r.addBody(child(operation, "requestBody"), "request field", endpoint)
			for _, response := range child(operation, "responses") {
				r.addBody(response, "response field", endpoint)
			}
		}
	}
	return nil
}

// readHelmValues adds the values that the chart accepts.
func readHelmValues(tree fs.FS, path string, into nameSet) error {
	r, err := newSchemaReader(tree, path, into)
	if err != nil {
		return err
	}

	r.addProperties(r.document, publicName{kind: "Helm value"}, nil, nil)
	return nil
}

func (r schemaReader) addBody(body any, kind string, endpoint publicName) {
	root := publicName{kind: kind, owner: endpoint.text}
	for _, media := range child(r.resolve(body), "content") {
		r.addProperties(child(media, "schema"), root, []publicName{endpoint}, nil)
	}
}

// addProperties adds the properties below a schema, whose own name is at. Their names are dotted
// paths, which omit array indexes and map keys. references lists the enclosing schemas.
func (r schemaReader) addProperties(schema any, at publicName, parents []publicName, references []string) {
	if reference, isReference := child(schema)["$ref"].(string); isReference {
		if !slices.Contains(references, reference) {
			r.addProperties(r.resolve(schema), at, parents, append(references, reference))
		}
		return
	}

	for key, property := range child(schema, "properties") {
		name := at
		name.text = strings.TrimPrefix(at.text+"."+key, ".")
		r.into.add(name, parents...)
		r.addProperties(property, name, []publicName{name}, references)
	}

	for _, keyword := range []string{"items", "additionalProperties", "allOf", "anyOf", "oneOf"} {
		nested := child(schema)[keyword]
		alternatives, isList := nested.([]any)
		if !isList && nested != nil {
			alternatives = []any{nested}
		}
		for _, alternative := range alternatives {
			r.addProperties(alternative, at, parents, references)
		}
	}
}

// resolve returns the target of v if v is a reference, and otherwise v.
func (r schemaReader) resolve(v any) object {
	if reference, isReference := child(v)["$ref"].(string); isReference {
		return child(r.document, strings.Split(reference, "/")[1:]...)
	}
	return child(v)
}

// child returns the object at a path of keys below v, or nil.
func child(v any, keys ...string) object {
	o, _ := v.(object)
	for _, key := range keys {
		o, _ = o[key].(object)
	}
	return o
}
