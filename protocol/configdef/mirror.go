package configdef

// mirrorSettings returns the limits on mirror definitions. They are read-only, so that a client
// that can create mirrors cannot also lift them.
func mirrorSettings() []Setting {
	return []Setting{
		readOnly(globListSetting("mirror.aws.allowed.hosts", "",
			"Comma-separated glob patterns for the source brokers to which mirrors can authenticate with the node's "+
				"AWS identity. Troupe only.")),
		readOnly(listSetting("mirror.oauth.allowed.urls", "",
			"Comma-separated URLs of the OAuth token endpoints that mirrors can use. Troupe only.")),
	}
}
