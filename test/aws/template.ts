import { readFileSync } from 'node:fs'
import { parse } from 'yaml'

export const TEMPLATE = 'examples/aws/cluster.yaml'

interface TargetGroup {
  readonly Properties: {
    readonly HealthCheckProtocol: string
    readonly HealthCheckPort: string
    readonly HealthCheckPath: string
    readonly Matcher: { readonly HttpCode: string }
  }
}

type UserData = readonly [head: { readonly 'Fn::Sub': readonly [string] }, body: string]

interface LaunchTemplate {
  readonly Properties: {
    readonly LaunchTemplateData: {
      readonly UserData: { readonly 'Fn::Base64': { readonly 'Fn::Join': readonly ['', UserData] } }
    }
  }
}

interface Template {
  readonly Resources: {
    readonly PrimaryTargets: TargetGroup
    readonly ReplicaTargets: TargetGroup
    readonly 'Fn::ForEach::Members': readonly [string, readonly string[], Readonly<Record<string, LaunchTemplate>>]
  }
}

/** The parser warns of CloudFormation's tags, such as `!Ref`, and keeps their values. */
export const { Resources: RESOURCES } = parse(readFileSync(TEMPLATE, 'utf8'), { logLevel: 'error' }) as Template

/**
 * Returns the user data script of the members' launch template.
 * @param valueFor returns the value that CloudFormation would substitute for a variable
 * @throws if a variable has no value
 */
export function userData(valueFor: (name: string) => string | undefined): string {
  const [, launch] = Object.entries(RESOURCES['Fn::ForEach::Members'][2]).find(([id]) => id.startsWith('Launch')) ?? []
  if (!launch) throw new Error(`${TEMPLATE} has no launch template`)
  const [, [head, body]] = launch.Properties.LaunchTemplateData.UserData['Fn::Base64']['Fn::Join']
  const filled = head['Fn::Sub'][0].replace(/\$\{(.*?)\}/g, (_, name: string) => {
    const value = valueFor(name)
    if (value === undefined) throw new Error(`no value for ${name} in the user data`)
    return value
  })
  return filled + body
}
