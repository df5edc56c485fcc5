package identity

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// trust is a CA bundle.
type trust struct {
	path  string
	certs []*x509.Certificate
	pool  *x509.CertPool
}

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range certs {
		pool.AddCert(cert)
	}
	return pool
}

// verified is the result of verifying a chain.
type verified struct {
	id Identity
	// expiry is the earliest expiry in the chain, including the CA's.
	expiry time.Time
}

// verify checks a chain that starts with its leaf.
func (t *trust) verify(chain []*x509.Certificate, now time.Time) (verified, error) {
	leaf := chain[0]
	if err := checkDates(leaf, describe(leaf), "renew it with: "+issueCommand(leaf), now); err != nil {
		return verified{}, err
	}
	ids := identities(leaf)
	if len(ids) != 1 {
		return verified{}, errorf(ReasonWrongName, "%s has the DNS names %.80q but needs exactly one subject alternative name of the form NAME.ROLE.weir",
			describe(leaf), leaf.DNSNames[:min(len(leaf.DNSNames), 8)]).
			Next("create one with: %s", issueCommand(leaf))
	}
	if err := ids[0].checkGroups(); err != nil {
		return verified{}, err
	}
	usages := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if ids[0].Role == Server {
		usages = append(usages, x509.ExtKeyUsageServerAuth)
	}
	v := verified{id: ids[0]}
	// Verify is satisfied by any one of the usages that it is given, so each required usage needs its own call.
	for _, usage := range usages {
		paths, err := leaf.Verify(x509.VerifyOptions{
			Roots: t.pool, Intermediates: poolOf(chain[1:]), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage},
		})
		if err != nil {
			return verified{}, t.explain(chain, now, err)
		}
		for _, path := range paths {
			first := slices.MinFunc(path, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
			if first.NotAfter.After(v.expiry) {
				v.expiry = first.NotAfter
			}
		}
	}
	return v, nil
}

// explain turns a failure of x509 verification into an [Error].
func (t *trust) explain(chain []*x509.Certificate, now time.Time, err error) error {
	leaf := chain[0]
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Reason == x509.IncompatibleUsage {
		return errorf(ReasonWrongRole, "%s lacks an extended key usage", describe(leaf)).
			Next("reissue it with clientAuth and, for a server, serverAuth")
	}
	for _, ca := range slices.Concat(chain[1:], t.certs) {
		if slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return slices.Equal(c.RawIssuer, ca.RawSubject) }) {
			what := fmt.Sprintf("the CA %.80q of %s", ca.Subject, describe(leaf))
			if err := checkDates(ca, what, replaceCA, now); err != nil {
				return err
			}
		}
	}
	return errorf(ReasonUntrusted, "%s, issued by %.80q, is not trusted by %s (%v)", describe(leaf), leaf.Issuer, t.path, err).
		Next("use the cluster's CA bundle as --tls-ca, append any intermediate CA to the certificate file, "+
			"or reissue it from the cluster's CA with: %s", issueCommand(leaf))
}

const replaceCA = "replace the CA with `weir tls ca --rotate` and reissue every certificate"

func checkDates(cert *x509.Certificate, what, remedy string, now time.Time) error {
	switch {
	case now.After(cert.NotAfter):
		return errorf(ReasonExpired, "%s expired at %s", what, timestamp(cert.NotAfter)).Next("%s", remedy)
	case now.Before(cert.NotBefore):
		return errorf(ReasonNotYetValid, "%s is not valid until %s", what, timestamp(cert.NotBefore)).
			Next("correct this machine's clock, or the issuer's and %s", remedy)
	default:
		return nil
	}
}

func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// describe names a certificate, which may come from an unauthenticated peer.
func describe(cert *x509.Certificate) string {
	if ids := identities(cert); len(ids) == 1 {
		return "certificate " + ids[0].String()
	}
	return fmt.Sprintf("certificate %.80q", cert.Subject)
}

func issueCommand(cert *x509.Certificate) string {
	if ids := identities(cert); len(ids) == 1 && ids[0].checkGroups() == nil {
		return ids[0].IssueCommand() + " --force"
	}
	return "weir tls issue ROLE NAME"
}
