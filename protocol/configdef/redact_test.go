package configdef

import "testing"

func TestRedactURL(t *testing.T) {
	for _, c := range []struct{ name, value, want string }{
		{"a.url", "", ""},
		{"a.url", "https://host/keys", "https://host/keys"},
		{"a.url", "https://user:p@s/s@host/keys?key=k", "https://xxxxx@host/keys?xxxxx"},
		{"a.url", "https://user:p?ss@host/keys", "https://xxxxx"},
		{"a.url", "file:///keys/a@b.json", "file:///keys/a@b.json"},
		{"a.endpoint", "user:pass@host", "xxxxx@host"},
		{"another", "http://token@host", "http://xxxxx@host"},
		{"peers", "1@a:9093,2@b:9093", "1@a:9093,2@b:9093"},
		{"listeners", "SASL_SSL://:9092,SSL://:9096", "SASL_SSL://:9092,SSL://:9096"},
	} {
		if got := RedactURL(c.name, c.value); got != c.want {
			t.Errorf("RedactURL(%s, %s) = %s, want %s", c.name, c.value, got, c.want)
		}
	}
}
