package client

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"os"
	"strings"

	"github.com/ringkv/ringkv/internal/secret"
)

// localNodes are the default addresses of `ringkv serve` and `ringkv dev`.
const localNodes = "127.0.0.1:8080,127.0.0.1:8081,127.0.0.1:8082,127.0.0.1:8083"

// ConfigFromEnv returns the configuration that the environment describes, by the same variables as for the ringkv command:
//
//	RINGKV_NODES       nodes, separated by commas; without it, nodes on this machine
//	RINGKV_CA          a file with the certificates from `ringkv ca`, for a secured cluster; it is read again as Config.CAFile is
//	RINGKV_TOKEN_FILE  a file with an access token, which may be replaced while the program runs
//	RINGKV_TOKEN       the access token itself
//
// If the program then sets another Token, the client does not use the file of RINGKV_TOKEN_FILE. The same holds for
// TLS.RootCAs and RINGKV_CA.
func ConfigFromEnv() (Config, error) {
	cfg := Config{Token: strings.TrimSpace(os.Getenv("RINGKV_TOKEN"))}
	for node := range strings.SplitSeq(cmp.Or(os.Getenv("RINGKV_NODES"), localNodes), ",") {
		if node = strings.TrimSpace(node); node != "" {
			cfg.Nodes = append(cfg.Nodes, node)
		}
	}
	if cfg.TokenFile = os.Getenv("RINGKV_TOKEN_FILE"); cfg.TokenFile != "" {
		var err error
		if cfg.Token, err = secret.ReadToken(cfg.TokenFile); err != nil {
			return Config{}, fmt.Errorf("RINGKV_TOKEN_FILE: %w", err)
		}
		cfg.envFile, cfg.envToken = cfg.TokenFile, cfg.Token
	}
	if file := os.Getenv("RINGKV_CA"); file != "" {
		text, err := secret.ReadCA(file)
		if err != nil {
			return Config{}, fmt.Errorf("RINGKV_CA: %w", err)
		}
		if cfg.TLS, err = secret.TrustCA(text); err != nil {
			return Config{}, fmt.Errorf("RINGKV_CA: %s: %w", file, err)
		}
		cfg.envCA, cfg.envRoots = file, cfg.TLS.RootCAs.Clone()
	} else if cfg.Token != "" {
		cfg.TLS = &tls.Config{MinVersion: tls.VersionTLS12} // the system's authorities
	}
	return cfg, nil
}
