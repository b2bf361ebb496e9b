// An operator and an image of a release, to be replaced by those of this checkout.
import { spawnSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after } from 'node:test'
import { buildRelease, sh } from '../harness/checkouts.ts'
import { kubernetesProgram } from '../harness/kubernetes.ts'
import { commandsOfManual } from '../harness/operator/manual.ts'
import { type OperatorLab, startImageLab } from '../harness/operator/operator-lab.ts'
import type { Image } from '../harness/pods/container.ts'
import { memberImage } from '../harness/pods/image.ts'
import { stagePrograms } from '../harness/programs.ts'
import { removeTree } from '../harness/remove-tree.ts'
import { place, run, shows, useOperator } from './installation.ts'

const PROGRAMS = ['operator', 'router', 'image/configure', 'image/pooler', 'image/label-pod', 'image/fetch-backup']
export const OLD_IMAGE = 'registry.example/matriarch:released'
export const NEW_IMAGE = 'registry.example/matriarch:latest'

/** Runs a block of commands of that checkout's manual. */
export async function followManual(checkout: string, block: RegExp, image: string): Promise<void> {
  const lab = 'export KUBECONFIG=$1 HOME=$2 PATH=$3:$PATH'
  const places = [await place.lab.api.kubeconfig(), place.lab.folder, dirname(kubernetesProgram('helm') ?? '')]
  await sh(checkout, `${lab}\n${commandsOfManual(checkout, block, image)}`, ...places)
}

/**
 * Installs the operator of this commit for the tests of a file.
 * @param prepare runs after the installation
 * @param extend adds to both images
 */
export function useReleasedOperator(
  commit: string,
  prepare: () => Promise<void>,
  extend = (image: Image): Image => image,
): void {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-released-'))
  const release = join(folder, 'release')
  const start = async (): Promise<OperatorLab> => {
    await sh('.', 'chmod 755 "$1"', folder)
    await buildRelease(
      commit,
      release,
      PROGRAMS.map((name) => `dist/${name}.cjs`),
    )
    const old = memberImage(stagePrograms(release, join(folder, 'program'), { name: 'postgres', uid: 101, gid: 103 }))
    return startImageLab((image, name) => extend(name === OLD_IMAGE ? old : image))
  }
  useOperator({
    start,
    lacks: spawnSync('git', ['cat-file', '-e', commit]).status !== 0 && `this checkout's history lacks ${commit}`,
    prepare: async () => {
      await followManual(release, /^helm install .*--create-namespace/, OLD_IMAGE)
      await run('wait --for=condition=Established --timeout=120s crd --all')
      await prepare()
    },
  })
  after(() => removeTree(folder))
}

/** Upgrades the CRDs, the RBAC and the operator, and waits until the old one has ended. Clusters keep the released image. */
export const upgradeOperator = (): Promise<void> => replaceOperator(/^helm upgrade .*"image=NEW-IMAGE/m, NEW_IMAGE)

export const rollOperatorBack = (): Promise<void> => replaceOperator(/^helm rollback/m, OLD_IMAGE)

async function replaceOperator(commands: RegExp, image: string): Promise<void> {
  await followManual('.', commands, image)
  await shows('pods -n postgres-operator', '.items[*].spec.containers[0].image', image)
}
