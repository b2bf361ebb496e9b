/*
 * The kubectl plugin's dashboard: the list of a namespace's clusters, and the page of one cluster.
 */
import type { ManagedCluster, Overview } from '../../diagnostics/kubernetes/overview.ts'
import { Diagram } from '../diagram.tsx'
import { TONES } from '../tone.ts'

const WORST_FIRST: readonly ManagedCluster['tone'][] = ['bad', 'unsure', 'good']

export function ClusterList({ overview: { clusters } }: { readonly overview: Overview }) {
  if (clusters.length === 0) return <p>This namespace has no clusters.</p>
  return (
    <ul>
      {clusters
        .toSorted((a, b) => WORST_FIRST.indexOf(a.tone) - WORST_FIRST.indexOf(b.tone))
        .map((cluster) => (
          <li key={cluster.name}>
            <a class={`verdict cluster ${cluster.tone}`} href={`#cluster/${cluster.name}`}>
              <Headline cluster={cluster} />
            </a>
          </li>
        ))}
    </ul>
  )
}

function Headline({ cluster: { name, status, tone, reason, summary } }: { readonly cluster: ManagedCluster }) {
  return (
    <>
      <b>
        <span aria-hidden="true">{TONES[tone].sign} </span>
        {name}: {status}
      </b>
      <span>{summary}</span>
      {tone !== 'good' && <span>{reason}</span>}
    </>
  )
}

export function ClusterPage({ overview, name }: { readonly overview: Overview; readonly name: string }) {
  const cluster = overview.clusters.find((one) => one.name === name)
  if (!cluster) return <p>This namespace has no cluster named {name}.</p>
  const { steps, members, poolers } = cluster
  const leader = members.find(({ isLeader }) => isLeader)
  const namespace = overview.namespace === null ? '' : ` -n ${overview.namespace}`
  return (
    <>
      <div class={`verdict cluster ${cluster.tone}`} role="status">
        <Headline cluster={cluster} />
      </div>
      <div class="pair">
        <section aria-labelledby="progress">
          <h2 id="progress">Progress</h2>
          <progress value={steps.filter(({ isDone }) => isDone).length} max={steps.length} aria-labelledby="progress" />
          <ul>
            {steps.map(({ text, isDone }, i) => (
              <li key={i} class={isDone ? '' : 'gone'}>
                <span role="img" aria-label={isDone ? 'done' : 'pending'}>
                  {isDone ? '✔' : '○'}
                </span>{' '}
                {text}
              </li>
            ))}
          </ul>
        </section>
        <section aria-labelledby="use">
          <h2 id="use">Connect</h2>
          <p>
            Primary: Service <code>{name}</code>, replicas: <code>{name}-repl</code>, port 5432. Each role's password
            and <code>uri</code> are in its Secret, by default{' '}
            <code>ROLE.{name}.credentials.postgresql.acid.zalan.do</code>.
          </p>
          {poolers.map((pooler) => (
            <p key={pooler.name}>
              Through PgBouncer: Service <code>{pooler.name}</code>, port 5432.
            </p>
          ))}
          {leader && (
            <p>
              Diagnose: <code>{`kubectl exec${namespace} ${leader.name} -- matriarchctl status`}</code>
            </p>
          )}
        </section>
      </div>
      {members.length > 0 && <Diagram members={members} lockOwner={null} maximumLag={Number.POSITIVE_INFINITY} />}
    </>
  )
}
