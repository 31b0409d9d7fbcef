// This file implements the provider contract. server.go has the parts that depend on the kind of cluster.

package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
)

const (
	apiVersion    = "cluster.openmcp.cloud/v1alpha1"
	group         = "scratch.cluster.openmcp.cloud"
	vendorTrait   = "infrastructure/vendor/scratch"
	requestPrefix = "admin.cluster.openmcp.cloud/"
	fieldManager  = "scratch-provider"
)

//go:embed crd.yaml
var crd []byte

type object = map[string]any

type providerConfig struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		ProviderRef string
		MaxClusters int
	}
}

type cluster struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct{ ClusterProviderRef struct{ Name string } }
	Status            struct{ Conditions []metav1.Condition }
}

type provider struct {
	name    string
	client  *kubernetes.Clientset
	servers map[string]*server // by Cluster UID
}

func (p *provider) installCRD(ctx context.Context) error {
	return p.apply(ctx, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/providerconfigs."+group, crd)
}

func (p *provider) reconcile(ctx context.Context) error {
	var clusters struct{ Items []cluster }
	if err := p.get(ctx, "/apis/"+apiVersion+"/clusters", &clusters); err != nil {
		return err
	}
	for _, c := range clusters.Items {
		if c.Spec.ClusterProviderRef.Name != p.name {
			continue
		}
		// One failing Cluster must not block the others.
		if err := p.reconcileCluster(ctx, c); err != nil {
			log.Printf("Cluster %s/%s: %v", c.Namespace, c.Name, err)
		}
	}
	if err := errors.Join(p.publishProfiles(ctx), p.issueCredentials(ctx)); err != nil {
		return err
	}
	// The heartbeat comes last, so that it proves progress.
	lease := "/apis/coordination.k8s.io/v1/namespaces/allot-system/leases/provider-" + p.name
	return p.patch(ctx, lease, object{"spec": object{"renewTime": metav1.NowMicro()}})
}

// publishProfiles offers one profile for each ProviderConfig.
func (p *provider) publishProfiles(ctx context.Context) error {
	var configs struct{ Items []providerConfig }
	if err := p.get(ctx, "/apis/"+group+"/v1alpha1/providerconfigs", &configs); err != nil {
		return err
	}
	var profiles []object
	for _, config := range configs.Items {
		if config.Spec.ProviderRef == p.name {
			profiles = append(profiles, object{
				"name":              config.Name,
				"providerConfigRef": object{"name": config.Name},
				"maxClusters":       config.Spec.MaxClusters,
				"supportedVersions": []object{{"version": kubernetesVersion}},
				"supportedTraits":   []object{{"trait": "cluster.openmcp.cloud/workerless"}, {"trait": vendorTrait}},
				"optInTrait":        vendorTrait,
			})
		}
	}
	path := "/apis/" + apiVersion + "/clusterproviders/" + p.name + "/status"
	return p.patch(ctx, path, object{"status": object{"profiles": profiles}})
}

func (p *provider) reconcileCluster(ctx context.Context, c cluster) error {
	path := fmt.Sprintf("/apis/%s/namespaces/%s/clusters/%s", apiVersion, c.Namespace, c.Name)
	uid, finalizer := string(c.UID), "provider.cluster.openmcp.cloud/"+p.name
	setFinalizers := func(list []string) error {
		return p.patch(ctx, path, object{"metadata": object{"finalizers": list, "resourceVersion": c.ResourceVersion}})
	}
	isHeld, isDeleted := slices.Contains(c.Finalizers, finalizer), c.DeletionTimestamp != nil
	switch {
	case !isHeld && isDeleted:
		return nil
	case !isHeld:
		return setFinalizers(append(c.Finalizers, finalizer))
	case isDeleted && len(c.Finalizers) == 1:
		if err := p.servers[uid].remove(); err != nil {
			return err
		}
		delete(p.servers, uid)
		return setFinalizers(nil)
	case p.servers[uid] == nil && meta.FindStatusCondition(c.Status.Conditions, "ClusterHealthy") == nil:
		// A Cluster with this condition has had a server. An empty replacement would hide the loss.
		started, err := startServer()
		if err != nil {
			return err
		}
		p.servers[uid] = started
	}
	return p.reportHealth(ctx, path, c)
}

// reportHealth uses server-side apply, which preserves the platform's conditions.
func (p *provider) reportHealth(ctx context.Context, path string, c cluster) error {
	phase, health := "Succeeded", metav1.Condition{Type: "ClusterHealthy", Status: "True", Reason: "AllGood"}
	if server := p.servers[string(c.UID)]; server == nil {
		phase, health.Status, health.Reason = "Failed", "False", "Lost"
		health.Message = "the cluster ended with the provider's Pod; request a new one"
	} else if err := server.probe(ctx); err != nil {
		phase, health.Status, health.Reason, health.Message = "Progressing", "False", "Unreachable", err.Error()
	}
	if !meta.SetStatusCondition(&c.Status.Conditions, health) {
		return nil
	}
	body, err := json.Marshal(object{
		"apiVersion": apiVersion,
		"kind":       "Cluster",
		"metadata":   object{"name": c.Name, "uid": c.UID},
		"status": object{
			"phase":      phase,
			"kubernetes": object{"version": kubernetesVersion},
			"conditions": []any{meta.FindStatusCondition(c.Status.Conditions, health.Type)},
		},
	})
	if err != nil {
		return err
	}
	return p.apply(ctx, path+"/status", body)
}

// issueCredentials answers the platform's requests for admin kubeconfigs, and removes the expired answers.
func (p *provider) issueCredentials(ctx context.Context) error {
	secret, err := p.client.CoreV1().Secrets("allot-planes").Get(ctx, "access-"+p.name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	lifetime := func(uid string) time.Duration {
		expiry, _ := time.Parse(time.RFC3339, secret.Annotations[requestPrefix+uid]) // A missing time is in the past.
		return time.Until(expiry)
	}
	changes := map[string][]byte{}
	for uid := range secret.Data {
		if lifetime(uid) <= 0 {
			changes[uid] = nil
		}
	}
	for key := range secret.Annotations {
		uid := strings.TrimPrefix(key, requestPrefix)
		if server := p.servers[uid]; server != nil && secret.Data[uid] == nil && lifetime(uid) > 0 {
			if changes[uid], err = server.adminKubeconfig(ctx, lifetime(uid)); err != nil {
				log.Printf("no credentials for Cluster %s: %v", uid, err)
			}
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return p.patch(ctx, "/api/v1/namespaces/allot-planes/secrets/"+secret.Name, object{"data": changes})
}

func (p *provider) get(ctx context.Context, path string, into any) error {
	body, err := p.client.RESTClient().Get().AbsPath(path).DoRaw(ctx)
	if err != nil {
		return fmt.Errorf("get %s: %w", path, err)
	}
	return json.Unmarshal(body, into)
}

func (p *provider) patch(ctx context.Context, path string, patch object) error {
	body, err := json.Marshal(patch)
	if err != nil {
		return err
	}
	return p.client.RESTClient().Patch(types.MergePatchType).AbsPath(path).Body(body).Do(ctx).Error()
}

func (p *provider) apply(ctx context.Context, path string, manifest []byte) error {
	request := p.client.RESTClient().Patch(types.ApplyPatchType).AbsPath(path).Body(manifest)
	return request.Param("fieldManager", fieldManager).Param("force", "true").Do(ctx).Error()
}
