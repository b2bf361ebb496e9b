/** Agents name the settings of a host installation, so this translates them into fields of the manifest. */
export function inManifestTerms(text: string): string {
  return (
    text
      .replace('a prefix of its own, such as WALG_S3_PREFIX', 'a spec.backup.path of its own, ending in /{major}')
      .replace('set backup.stanza and archive_command to', 'set spec.backup.path to')
      .replace('give this cluster a repository of its own', 'give this cluster a spec.backup.path of its own')
      .replaceAll('backup.take_over', 'spec.backup.takeOver')
      // The image writes that file from the manifest at each start.
      .replaceAll(/\/run\/postgres\.yml(:\d+)?: /g, '')
      .replaceAll(/(?<![\w./])(bootstrap\.dcs\.)?postgresql\.parameters\b/g, 'spec.postgresql.parameters')
      .replaceAll(/(?<![\w./])(bootstrap\.dcs\.)?postgresql\.pg_hba\b/g, 'spec.patroni.pg_hba')
      .replaceAll(/(?<![\w./])postgresql\.pg_ident\b/g, 'spec.patroni.dynamicConfig.postgresql.pg_ident')
      .replaceAll(/(?<![\w./])bootstrap\.initdb\b/g, 'spec.patroni.initdb')
  )
}
