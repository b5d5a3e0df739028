#!/bin/bash
# Runs a campaign as a Slurm job array, one shard in each task:
#
#   sbatch --array=1-8 slurm.sbatch DIRECTORY PROGRAM --seeds 100_000 [other options of `sim`]
#   PROGRAM sim merge DIRECTORY/part*.json
#
# All nodes must see DIRECTORY and PROGRAM. A task that is preempted or nears its time limit is requeued, and resumes.
# After any other interruption, submit the same command again: shards that are complete end at once.
#
#SBATCH --job-name=standin-campaign
#SBATCH --cpus-per-task=1
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --signal=B:USR1@30
set -u
if (($# < 3)) || [[ ${SLURM_ARRAY_TASK_MIN:-} != 1 || $SLURM_ARRAY_TASK_MAX != "$SLURM_ARRAY_TASK_COUNT" ]]; then
    echo "usage: sbatch --array=1-N slurm.sbatch DIRECTORY PROGRAM --seeds N [OPTIONS]" >&2
    exit 64
fi
directory=$1 program=$2
shift 2
part=$directory/part$SLURM_ARRAY_TASK_ID.json
mkdir -p "$directory" || exit 65

"$program" sim "$@" --jobs "${SLURM_CPUS_PER_TASK:-1}" \
    --shard "$SLURM_ARRAY_TASK_ID/$SLURM_ARRAY_TASK_COUNT" --json "$part" &
simulator=$!
trap 'kill $simulator; wait $simulator; scontrol requeue "${SLURM_ARRAY_JOB_ID}_$SLURM_ARRAY_TASK_ID"; exit 130' USR1
trap 'kill $simulator; wait $simulator; exit 130' TERM
wait $simulator
status=$?

# Statuses 1 to 3 are failed seeds, which `sim merge` reports. The task has done its job if the shard is complete.
((status <= 3)) || exit $status
grep -q '"interrupted":false' "$part" || exit 130
