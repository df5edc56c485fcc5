package hooks

import (
	"context"
	"crypto/tls"
	"crypto/x509"

	"github.com/weir-project/weir/internal/base/advice"
)

// TrustBundle names a key of a ConfigMap that has the certificates of trusted CAs.
type TrustBundle struct {
	ConfigMap string `json:"configMap"`
	Key       string `json:"key"`
}

// loadTrustBundle returns nil if the values name no bundle.
func (r *Release) loadTrustBundle(ctx context.Context) ([]byte, error) {
	if r.TrustBundle.ConfigMap == "" {
		return nil, nil
	}
	found, err := load[string](ctx, r.API, "configmaps", r.Namespace, r.TrustBundle.ConfigMap)
	if err != nil {
		return nil, err
	}
	bundle := []byte(found.Data[r.TrustBundle.Key])
	if !x509.NewCertPool().AppendCertsFromPEM(bundle) {
		return nil, rejected("CHART_TRUST_INVALID", advice.Sayf("the ConfigMap %s has no PEM certificate under the key %s",
			r.TrustBundle.ConfigMap, r.TrustBundle.Key).Next("create it first, or correct tls.trustBundle"))
	}
	return bundle, nil
}

// checkTrust rejects values with which the release's processes could not get certificates, or would not accept each other's.
func (r *Release) checkTrust(ctx context.Context) error {
	bundle, err := r.loadTrustBundle(ctx)
	if err != nil {
		return err
	}
	if r.Issues {
		_, err := r.loadCA(ctx)
		return err
	}
	admin, err := r.adminSecret(ctx)
	if err != nil || bundle == nil || len(admin.Data[certKey]) == 0 { // cert-manager issues it after this hook
		return err
	}
	if err := verify(admin, bundle, x509.VerifyOptions{}); err != nil {
		return rejected("CHART_TRUST_INVALID", advice.Sayf("the ConfigMap %s does not verify the certificate in the Secret %s: %v",
			r.TrustBundle.ConfigMap, admin.Metadata.Name, err).Next("add that certificate's CA to the bundle"))
	}
	return nil
}

// verify checks the key pair in a Secret against a bundle.
func verify(s *secret, bundle []byte, options x509.VerifyOptions) error {
	pair, err := tls.X509KeyPair(s.Data[certKey], s.Data[keyKey])
	if err != nil {
		return err
	}
	options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	options.Roots = x509.NewCertPool()
	options.Roots.AppendCertsFromPEM(bundle)
	options.Intermediates = x509.NewCertPool()
	options.Intermediates.AppendCertsFromPEM(s.Data[certKey])
	_, err = pair.Leaf.Verify(options)
	return err
}
