package configdef

import (
	"regexp"
	"strings"

	"github.com/troupe-mq/troupe/protocol"
)

// maxSchemaSubjects bounds the cost of validating a schema ID.
const maxSchemaSubjects = 100

// schemaValidationSetting defines the validation level of field, which is "key" or "value".
func schemaValidationSetting(field string) Setting {
	return enumSetting("troupe."+field+".schema.validation", "none", "",
		"Schema validation of produced "+field+"s: none, id to require a schema that is registered for the topic, "+
			"or full to also decode the data. Requires schema.registry.listen. Troupe only.", "none", "id", "full")
}

func schemaSubjectsSetting(field string) Setting {
	s := listSetting("troupe."+field+".schema.subjects", "",
		"Subjects whose schemas are valid for "+field+"s. A trailing asterisk matches any suffix. "+
			"If empty, the subject is the topic name followed by -"+field+". Troupe only.")
	s.validate = func(v Value) *protocol.Error {
		if len(v.List()) > maxSchemaSubjects {
			return v.invalid("List at most %d subjects, or use a prefix that ends with *", maxSchemaSubjects)
		}
		for _, subject := range v.List() {
			if strings.Contains(strings.TrimSuffix(subject, "*"), "*") {
				return v.invalid("* is allowed only at the end of a subject")
			}
		}
		return nil
	}
	return s
}

var vendorSchemaSetting = regexp.MustCompile(
	`^(?:confluent|redpanda)\.(key|value)\.(schema\.validation|schema\.id\.validation|subject\.name\.strategy)$`)

// schemaSettingHint names the replacement for a validation setting of Confluent or Redpanda. It
// returns "" for other names.
func schemaSettingHint(name string) string {
	switch m := vendorSchemaSetting.FindStringSubmatch(name); {
	case m == nil:
		return ""
	case m[2] == "subject.name.strategy":
		return "; list the subjects or their prefixes in troupe." + m[1] + ".schema.subjects instead"
	default:
		return "; set troupe." + m[1] + ".schema.validation to none, id or full instead"
	}
}
