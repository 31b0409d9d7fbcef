// Runs metrics-server with newer Kubernetes libraries than its own, which would add minutes to the build.
package main

import (
	"errors"
	"log"

	"github.com/spf13/pflag"
	"k8s.io/apiserver/pkg/endpoints/openapi"
	"k8s.io/apiserver/pkg/server"
	"k8s.io/kube-openapi/pkg/common"
	"k8s.io/kube-openapi/pkg/util"
	"k8s.io/kube-openapi/pkg/validation/spec"
	"sigs.k8s.io/metrics-server/cmd/metrics-server/app/options"
	"sigs.k8s.io/metrics-server/pkg/api"
	generated "sigs.k8s.io/metrics-server/pkg/api/generated/openapi"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	settings := options.NewOptions()
	for _, flags := range settings.Flags().FlagSets {
		pflag.CommandLine.AddFlagSet(flags)
	}
	pflag.Parse()
	if err := errors.Join(settings.Validate()...); err != nil {
		return err
	}
	config, err := settings.ServerConfig()
	if err != nil {
		return err
	}
	namer := openapi.NewDefinitionNamer(api.Scheme)
	config.Apiserver.OpenAPIConfig = server.DefaultOpenAPIConfig(definitions, namer)
	config.Apiserver.OpenAPIV3Config = server.DefaultOpenAPIV3Config(definitions, namer)
	metrics, err := config.Complete()
	if err != nil {
		return err
	}
	return metrics.RunUntil(server.SetupSignalHandler())
}

// definitions returns the OpenAPI definitions under their model names, by which the newer libraries look them up.
func definitions(ref common.ReferenceCallback) map[string]common.OpenAPIDefinition {
	renamed := map[string]common.OpenAPIDefinition{}
	byModelName := func(goName string) spec.Ref { return ref(util.ToRESTFriendlyName(goName)) }
	for goName, definition := range generated.GetOpenAPIDefinitions(byModelName) {
		for i, dependency := range definition.Dependencies {
			definition.Dependencies[i] = util.ToRESTFriendlyName(dependency)
		}
		renamed[util.ToRESTFriendlyName(goName)] = definition
	}
	return renamed
}
