package opscmd

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/secret"
)

func (a *app) caCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Print the certificates that clients of a secured cluster trust",
		Long: `Print, in PEM, the certificate authority that signs the HTTPS certificates of
the nodes. It is derived from the cluster's secret. It is not secret itself:
give it to all programs that use the cluster.`,
		Example: cli.Examples("ringkv ca --secret-file cluster.secret > ca.pem",
			`curl --cacert ca.pem --connect-to ::db1:8080 -H @<(echo "Authorization: Bearer $TOKEN") https://ringkv.internal/v1/kv/greeting`),
		Args: cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			path := a.SecretPath()
			if path == "" {
				return cli.UsageError(cmd, errors.New("--secret-file is missing"))
			}
			secrets, err := secret.Read(path)
			if err != nil {
				return err
			}
			_, err = a.Stdout.Write(secret.CA(secrets))
			return err
		},
	}
	cmd.Flags().StringVar(&a.SecretFile, "secret-file", "", "file with the cluster's secret (env RINGKV_SECRET_FILE)")
	cli.FileFlags(cmd, "secret-file")
	return cmd
}
