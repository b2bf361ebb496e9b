// An operator and an image of a release, to be replaced by those of this checkout.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { buildRelease, sh } from '../harness/checkouts.ts'
import { defineKinds, kubectl, type OperatorLab, startImageLab } from '../harness/operator/operator-lab.ts'
import type { Image } from '../harness/pods/container.ts'
import { memberImage } from '../harness/pods/image.ts'
import { stagePrograms } from '../harness/programs.ts'
import { removeTree } from '../harness/remove-tree.ts'
import { place, run, useOperator } from './installation.ts'

const PROGRAMS = ['operator', 'router', 'image/configure', 'image/pooler', 'image/label-pod', 'image/fetch-backup']
export const OLD_IMAGE = 'registry.example/matriarch:released'
export const NEW_IMAGE = 'registry.example/matriarch:latest'

const apply = (objects: string): Promise<string> =>
  kubectl(place.lab.api, ['apply', '--validate=false', '-f', '-'], objects)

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
      await apply(await sh(release, '"$1" dist/operator.cjs definition', process.execPath))
      await run('wait --for=condition=Established --timeout=120s crd --all')
      await apply(
        readFileSync(join(release, 'examples/operator/operator.yaml'), 'utf8').replaceAll(NEW_IMAGE, OLD_IMAGE),
      )
      await prepare()
    },
  })
  after(() => removeTree(folder))
}

/** Installs the CRDs, the RBAC and the operator of this checkout. Clusters keep the released image. */
export async function upgradeOperator(): Promise<void> {
  await defineKinds(place.lab.api)
  const objects = readFileSync('examples/operator/operator.yaml', 'utf8')
  await apply(objects.replace(`docker_image: ${NEW_IMAGE}`, `docker_image: ${OLD_IMAGE}`))
}
