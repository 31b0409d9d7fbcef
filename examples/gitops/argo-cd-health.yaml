# Health checks for Argo CD under which the workloads of a sleeping cluster are healthy. Merge them into its ConfigMap.
# A custom check replaces the built-in one for all clusters, so the script repeats the rules for running workloads.
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
  namespace: argocd
data:
  resource.customizations.health.apps_Deployment: &check |
    local spec, status = obj.spec, obj.status or {}
    local function count(field) return status[field] or 0 end
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end

    if spec.paused then
      return {status = "Suspended", message = "The Deployment is paused"}
    end
    if count("observedGeneration") < obj.metadata.generation then
      return {status = "Progressing", message = "Waiting for the controller to observe the change"}
    end
    if conditions.Progressing and conditions.Progressing.reason == "ProgressDeadlineExceeded" then
      return {status = "Degraded", message = conditions.Progressing.message}
    end

    local strategy = spec.updateStrategy or {}
    local outdated, missing
    if obj.kind == "Deployment" then
      outdated = count("replicas") - count("updatedReplicas")
      local expected = count("replicas")
      if expected < spec.replicas then expected = spec.replicas end
      missing = expected - count("availableReplicas")
    elseif obj.kind == "StatefulSet" then
      local partition = (strategy.rollingUpdate or {}).partition or 0
      outdated = count("replicas") - count("updatedReplicas") - partition
      missing = spec.replicas - count("readyReplicas")
    elseif strategy.type == "OnDelete" then
      return {status = "Healthy"}
    else
      outdated = count("desiredNumberScheduled") - count("updatedNumberScheduled")
      missing = count("desiredNumberScheduled") - count("numberAvailable")
    end

    if outdated > 0 and strategy.type ~= "OnDelete" then
      return {status = "Progressing", message = "Waiting for " .. outdated .. " Pods to be replaced"}
    end
    -- With any other status, a sync would wait at a wave in which nothing has changed, and nothing would wake the cluster.
    if conditions["virtual.allotment.dev/Sleeping"] then
      return {status = "Healthy", message = "The cluster sleeps"}
    end
    if missing > 0 then
      return {status = "Progressing", message = "Waiting for " .. missing .. " Pods to be ready"}
    end
    return {status = "Healthy"}
  resource.customizations.health.apps_StatefulSet: *check
  resource.customizations.health.apps_DaemonSet: *check
