package hooks

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/identity"
)

// During a rotation, the CA's Secret also has the new CA under these keys.
const (
	nextCertKey = "next.crt"
	nextKeyKey  = "next.key"
)

// RotateCA replaces the chart's CA without locking any process out. settle is how long a changed Secret may take to reach every pod.
// After an interruption, it repeats all steps with the same new CA.
func (r *Release) RotateCA(ctx context.Context, settle time.Duration) error {
	_, d, err := r.loadRecord(ctx)
	if err != nil {
		return err
	}
	if others := without(d.list(serversKey), r.Servers); len(others) > 0 {
		return rejected("CHART_SERVERS_INVALID", advice.Sayf("the servers {%s} are not in the values, and would get no new certificates",
			strings.Join(others, ",")).Next("complete the change of the servers first"))
	}
	ca, err := r.loadCA(ctx)
	if err != nil {
		return err
	}
	if len(ca.Data[nextKeyKey]) == 0 {
		if err := withScratch(func(dir string) error { return addNextCA(ca, dir) }); err != nil {
			return err
		}
	}
	if err := r.distribute(ctx, ca, "trusting both CAs", settle); err != nil {
		return err
	}
	ca.Data[identity.CAKey] = ca.Data[nextKeyKey]
	if err := r.distribute(ctx, ca, "issuing all certificates from the new CA", settle); err != nil {
		return err
	}
	ca.Data[caKey] = ca.Data[nextCertKey]
	if err := r.distribute(ctx, ca, "dropping the old CA", 0); err != nil {
		return err
	}
	ca.Data[nextCertKey] = nil
	ca.Data[nextKeyKey] = nil
	return ca.save(ctx, r.API)
}

func addNextCA(ca *secret, dir string) error {
	if _, err := identity.CreateAuthority(dir, time.Now()); err != nil {
		return err
	}
	files := secretFiles{nextCertKey: filepath.Join(dir, identity.CACert), nextKeyKey: filepath.Join(dir, identity.CAKey)}
	if err := files.read(ca); err != nil {
		return err
	}
	ca.Data[caKey] = slices.Concat(ca.Data[caKey], ca.Data[nextCertKey])
	return nil
}

func (r *Release) distribute(ctx context.Context, ca *secret, step string, settle time.Duration) error {
	r.Log.Info(step, "wait", settle)
	if err := ca.save(ctx, r.API); err != nil {
		return err
	}
	if err := r.Renew(ctx, true); err != nil {
		return err
	}
	return clock.Sleep(ctx, clock.SystemTimers{}, settle)
}
