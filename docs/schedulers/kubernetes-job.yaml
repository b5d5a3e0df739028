# Runs a campaign as an indexed Job, one shard in each pod. NOT TESTED: it has never run on a Kubernetes cluster.
#
# It needs an image with `sh` and the simulator, and a ReadWriteMany volume. Name the image by digest: `sim merge` refuses
# parts of different executables. A pod that replaces a lost one resumes its shard. Afterwards, wherever the volume is mounted:
#
#   standin-sim sim merge /campaign/part*.json
apiVersion: batch/v1
kind: Job
metadata:
  name: standin-campaign
spec:
  completionMode: Indexed
  completions: 8 # the same as SHARDS
  parallelism: 8
  backoffLimit: 24
  podFailurePolicy:
    rules:
      # Evictions and preemptions do not count as failures.
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
      # Retrying does not help against a wrong option or an unwritable volume.
      - action: FailJob
        onExitCodes:
          operator: In
          values: [64, 65]
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: shard
          image: registry.example.com/standin-sim@sha256:DIGEST
          env:
            - { name: SHARDS, value: "8" }
            - { name: SEEDS, value: "100000" }
          command: [sh, -c]
          args:
            - |
              shard=`expr "$JOB_COMPLETION_INDEX" + 1`
              part=/campaign/part$shard.json
              standin-sim sim --seeds "$SEEDS" --jobs 1 --shard "$shard/$SHARDS" --json "$part" &
              simulator=$!
              trap 'kill $simulator; wait $simulator; exit 130' TERM
              wait $simulator
              status=$?
              # Statuses 1 to 3 are failed seeds, which `sim merge` reports.
              [ $status -le 3 ] || exit $status
              grep -q '"interrupted":false' "$part" || exit 130
          resources:
            requests: { cpu: "1", memory: 512Mi }
          volumeMounts:
            - { name: campaign, mountPath: /campaign }
      volumes:
        - name: campaign
          persistentVolumeClaim:
            claimName: standin-campaign
