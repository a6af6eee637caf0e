package configprovider

import "strings"

// JAASFile returns the JAAS file that JVM options such as KAFKA_OPTS name, or "" if they name none.
func JAASFile(options string) (path string) {
	for option := range strings.FieldsSeq(options) {
		if file, ok := strings.CutPrefix(strings.Trim(option, `"'`), "-Djava.security.auth.login.config="); ok {
			path = file
		}
	}
	return path
}
