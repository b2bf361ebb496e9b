AWSTemplateFormatVersion: '2010-09-09'
Transform: AWS::LanguageExtensions
Description: PostgreSQL with Matriarch, three members in three zones. See examples/aws/README.md. This template has not run on AWS.

Parameters:
  ClusterName:
    Type: String
    AllowedPattern: '[a-z][a-z0-9-]{0,39}'
  Vpc: {Type: AWS::EC2::VPC::Id}
  Subnet1: {Type: AWS::EC2::Subnet::Id}
  Subnet2: {Type: AWS::EC2::Subnet::Id}
  Subnet3: {Type: AWS::EC2::Subnet::Id}
  Zone1: {Type: AWS::EC2::AvailabilityZone::Name, Description: The zone of Subnet1}
  Zone2: {Type: AWS::EC2::AvailabilityZone::Name, Description: The zone of Subnet2}
  Zone3: {Type: AWS::EC2::AvailabilityZone::Name, Description: The zone of Subnet3}
  ClientNetwork:
    Type: String
    Description: The network of the applications, in CIDR notation
    AllowedPattern: '(\d{1,3}\.){3}\d{1,3}/\d{1,2}'
  AdminNetwork:
    Type: String
    Description: The network that may use SSH and the REST API, in CIDR notation
    AllowedPattern: '(\d{1,3}\.){3}\d{1,3}/\d{1,2}'
  KeyName: {Type: AWS::EC2::KeyPair::KeyName}
  Image:
    Type: AWS::EC2::Image::Id
    Description: An official image of Debian 13. An existing stack must stay on its release.
  PostgresVersion:
    Type: String
    Description: The major version. Empty means that of the image's release, which is 17 in Debian 13 and 15 in Debian 12.
    Default: ''
    AllowedPattern: '(\d\d)?'
  InstanceType:
    Type: String
    Description: A Nitro type, with the architecture of the image and the package
    Default: m7i.large
  VolumeSize:
    Type: Number
    Description: Of each member, in GiB
    Default: 100
    MinValue: 10
  Package:
    Type: String
    Description: Where you have put Matriarch's .deb in S3, as BUCKET/KEY
    AllowedPattern: '[a-z0-9.-]+/[\w./+-]+'
  PackageSha256:
    Type: String
    AllowedPattern: '[0-9a-f]{64}'

Rules:
  ThreeZones:
    Assertions:
      - AssertDescription: Zone1, Zone2 and Zone3 must differ
        Assert: !Not
          - !Or
            - !Equals [!Ref Zone1, !Ref Zone2]
            - !Equals [!Ref Zone1, !Ref Zone3]
            - !Equals [!Ref Zone2, !Ref Zone3]

# AWS::LanguageExtensions is reported to refuse the deletion policy RetainExceptOnCreate.
Resources:
  SuperuserPassword:
    Type: AWS::SecretsManager::Secret
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      Description: The password of the role postgres
      GenerateSecretString: {PasswordLength: 32, ExcludePunctuation: true}

  MemberFiles:
    Type: AWS::SecretsManager::Secret
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      Description: What matriarch init wrote, as a .tar.gz in Base64. The member db1 stores it once.

  Backups:
    Type: AWS::S3::Bucket
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      VersioningConfiguration: {Status: Enabled}
      LifecycleConfiguration:
        Rules:
          - Status: Enabled
            NoncurrentVersionExpiration: {NoncurrentDays: 7}
            ExpiredObjectDeleteMarker: true
            AbortIncompleteMultipartUpload: {DaysAfterInitiation: 7}

  # matriarchctl backups --setup takes keys, not a role.
  BackupUser:
    Type: AWS::IAM::User
    Properties:
      Policies:
        - PolicyName: backups
          PolicyDocument:
            Version: '2012-10-17'
            Statement:
              - {Effect: Allow, Action: s3:ListBucket, Resource: !GetAtt Backups.Arn}
              - Effect: Allow
                Action: [s3:GetObject, s3:PutObject, s3:DeleteObject]
                Resource: !Sub ${Backups.Arn}/*

  BackupKey:
    Type: AWS::IAM::AccessKey
    Properties:
      UserName: !Ref BackupUser

  BackupKeys:
    Type: AWS::SecretsManager::Secret
    DeletionPolicy: Delete
    UpdateReplacePolicy: Delete
    Properties:
      Description: The access key ID and the secret key for the backups
      SecretString: !Sub ${BackupKey} ${BackupKey.SecretAccessKey}

  Role:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: '2012-10-17'
        Statement:
          - {Effect: Allow, Action: sts:AssumeRole, Principal: {Service: ec2.amazonaws.com}}
      Policies:
        - PolicyName: member
          PolicyDocument:
            Version: '2012-10-17'
            Statement:
              - Effect: Allow
                Action: s3:GetObject
                Resource: !Sub arn:${AWS::Partition}:s3:::${Package}
              - {Effect: Allow, Action: s3:ListBucket, Resource: !GetAtt Backups.Arn}
              - Effect: Allow
                Action: secretsmanager:GetSecretValue
                Resource: [!Ref SuperuserPassword, !Ref MemberFiles, !Ref BackupKeys]
              - {Effect: Allow, Action: secretsmanager:PutSecretValue, Resource: !Ref MemberFiles}
              - {Effect: Allow, Action: ec2:DescribeVolumes, Resource: '*'}
              - Effect: Allow
                Action: ec2:AttachVolume
                Resource:
                  - !Sub arn:${AWS::Partition}:ec2:${AWS::Region}:${AWS::AccountId}:instance/*
                  - !Sub arn:${AWS::Partition}:ec2:${AWS::Region}:${AWS::AccountId}:volume/*
                Condition:
                  StringEquals:
                    aws:ResourceTag/matriarch-stack: !Ref AWS::StackName

  Profile:
    Type: AWS::IAM::InstanceProfile
    Properties:
      Roles: [!Ref Role]

  BalancerFirewall:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: The load balancer of a Matriarch cluster
      VpcId: !Ref Vpc
      SecurityGroupIngress:
        - {IpProtocol: tcp, FromPort: 5432, ToPort: 5433, CidrIp: !Ref ClientNetwork}

  MemberFirewall:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: The members of a Matriarch cluster
      VpcId: !Ref Vpc
      SecurityGroupIngress:
        - {IpProtocol: tcp, FromPort: 5432, ToPort: 5432, SourceSecurityGroupId: !Ref BalancerFirewall}
        - {IpProtocol: tcp, FromPort: 8008, ToPort: 8008, SourceSecurityGroupId: !Ref BalancerFirewall}
        - {IpProtocol: tcp, FromPort: 5432, ToPort: 5432, CidrIp: !Ref ClientNetwork}
        - {IpProtocol: tcp, FromPort: 8008, ToPort: 8008, CidrIp: !Ref AdminNetwork}
        - {IpProtocol: tcp, FromPort: 22, ToPort: 22, CidrIp: !Ref AdminNetwork}

  BetweenMembers:
    Type: AWS::EC2::SecurityGroupIngress
    Properties:
      GroupId: !Ref MemberFirewall
      SourceSecurityGroupId: !Ref MemberFirewall
      IpProtocol: '-1'

  Balancer:
    Type: AWS::ElasticLoadBalancingV2::LoadBalancer
    Properties:
      Type: network
      Scheme: internal
      Subnets: [!Ref Subnet1, !Ref Subnet2, !Ref Subnet3]
      SecurityGroups: [!Ref BalancerFirewall]
      LoadBalancerAttributes:
        # Only one zone has the primary.
        - {Key: load_balancing.cross_zone.enabled, Value: 'true'}

  PrimaryTargets:
    Type: AWS::ElasticLoadBalancingV2::TargetGroup
    Properties:
      VpcId: !Ref Vpc
      Protocol: TCP
      Port: 5432
      TargetType: ip
      Targets:
        - Id: !GetAtt Interface1.PrimaryPrivateIpAddress
        - Id: !GetAtt Interface2.PrimaryPrivateIpAddress
        - Id: !GetAtt Interface3.PrimaryPrivateIpAddress
      TargetGroupAttributes:
        # pg_hba admits the clients' addresses, not the load balancer's.
        - {Key: preserve_client_ip.enabled, Value: 'true'}
      HealthCheckProtocol: HTTPS
      HealthCheckPort: '8008'
      HealthCheckPath: /primary
      Matcher: {HttpCode: '200'}
      HealthCheckIntervalSeconds: 5
      HealthCheckTimeoutSeconds: 3
      HealthyThresholdCount: 2
      UnhealthyThresholdCount: 2

  # Both groups list all members. The health checks /primary and /replica decide which of them get connections.
  ReplicaTargets:
    Type: AWS::ElasticLoadBalancingV2::TargetGroup
    Properties:
      VpcId: !Ref Vpc
      Protocol: TCP
      Port: 5432
      TargetType: ip
      Targets:
        - Id: !GetAtt Interface1.PrimaryPrivateIpAddress
        - Id: !GetAtt Interface2.PrimaryPrivateIpAddress
        - Id: !GetAtt Interface3.PrimaryPrivateIpAddress
      TargetGroupAttributes:
        - {Key: preserve_client_ip.enabled, Value: 'true'}
      HealthCheckProtocol: HTTPS
      HealthCheckPort: '8008'
      HealthCheckPath: /replica
      Matcher: {HttpCode: '200'}
      HealthCheckIntervalSeconds: 5
      HealthCheckTimeoutSeconds: 3
      HealthyThresholdCount: 2
      UnhealthyThresholdCount: 2

  PrimaryListener:
    Type: AWS::ElasticLoadBalancingV2::Listener
    Properties:
      LoadBalancerArn: !Ref Balancer
      Protocol: TCP
      Port: 5432
      DefaultActions: [{Type: forward, TargetGroupArn: !Ref PrimaryTargets}]

  ReplicaListener:
    Type: AWS::ElasticLoadBalancingV2::Listener
    Properties:
      LoadBalancerArn: !Ref Balancer
      Protocol: TCP
      Port: 5433
      DefaultActions: [{Type: forward, TargetGroupArn: !Ref ReplicaTargets}]

  Fn::ForEach::Members:
    - Member
    - ['1', '2', '3']
    # The address identifies a member in the Raft group, in its certificate and in pg_hba, so it outlives the instance.
    - Interface${Member}:
        Type: AWS::EC2::NetworkInterface
        Properties:
          SubnetId: {Ref: !Sub 'Subnet${Member}'}
          GroupSet: [!Ref MemberFirewall]

      # An instance finds its volume by tag and zone, so you can give it another one. Among several, it takes the one that this stack created.
      # It formats the volume only if blkid finds nothing on it, and it has no backup superblock of ext4.
      Volume${Member}:
        Type: AWS::EC2::Volume
        DeletionPolicy: Retain
        UpdateReplacePolicy: Retain
        Properties:
          AvailabilityZone: {Ref: !Sub 'Zone${Member}'}
          VolumeType: gp3
          Size: !Ref VolumeSize
          Encrypted: true
          Tags:
            - {Key: Name, Value: !Sub '${AWS::StackName}-db${Member}'}
            - {Key: matriarch-stack, Value: !Ref AWS::StackName}
            - {Key: matriarch-stack-id, Value: !Ref AWS::StackId}

      # Without an UpdatePolicy: an update of the stack must not replace all three instances at once.
      Group${Member}:
        Type: AWS::AutoScaling::AutoScalingGroup
        DependsOn: [Volume1, Volume2, Volume3, BetweenMembers]
        Properties:
          AvailabilityZones: [{Ref: !Sub 'Zone${Member}'}]
          MinSize: '1'
          MaxSize: '1'
          # The new instance needs the old one's interface.
          InstanceMaintenancePolicy: {MinHealthyPercentage: 0, MaxHealthyPercentage: 100}
          LaunchTemplate:
            LaunchTemplateId: {Ref: !Sub 'Launch${Member}'}
            Version: {Fn::GetAtt: [!Sub 'Launch${Member}', LatestVersionNumber]}

      # The service matriarch-aws installs the packages once. At each boot it mounts the volume, which also holds /etc/matriarch and
      # /var/lib/matriarch, and starts the agent. It repeats a failed step every 10 s. In a new cluster, db1 then sets up the backups.
      Launch${Member}:
        Type: AWS::EC2::LaunchTemplate
        Properties:
          LaunchTemplateData:
            ImageId: !Ref Image
            InstanceType: !Ref InstanceType
            KeyName: !Ref KeyName
            IamInstanceProfile: {Arn: !GetAtt Profile.Arn}
            MetadataOptions: {HttpTokens: required}
            NetworkInterfaces:
              - {DeviceIndex: 0, NetworkInterfaceId: {Ref: !Sub 'Interface${Member}'}, DeleteOnTermination: false}
            BlockDeviceMappings:
              - {DeviceName: /dev/xvda, Ebs: {VolumeType: gp3, VolumeSize: 16, Encrypted: true}}
            TagSpecifications:
              - ResourceType: instance
                Tags:
                  - {Key: Name, Value: !Sub '${AWS::StackName}-db${Member}'}
                  - {Key: matriarch-stack, Value: !Ref AWS::StackName}
            UserData:
              Fn::Base64:
                Fn::Join:
                  - ''
                  - - Fn::Sub:
                        - |
                          #!/bin/bash
                          set -eu
                          cat > /usr/local/sbin/matriarch-aws <<'SCRIPT'
                          #!/bin/bash
                          export AWS_DEFAULT_REGION=${AWS::Region}
                          stack=${AWS::StackName} stack_id=${AWS::StackId} cluster=${ClusterName} member=${Name} zone=${Zone}
                          addresses=(${Interface1.PrimaryPrivateIpAddress} ${Interface2.PrimaryPrivateIpAddress} ${Interface3.PrimaryPrivateIpAddress})
                          clients=${ClientNetwork} bucket=${Backups} major=${PostgresVersion}
                          package=s3://${Package} sha256=${PackageSha256}
                          password_secret=${SuperuserPassword} files_secret=${MemberFiles} keys_secret=${BackupKeys}
                        - Name: !Sub db${Member}
                          Zone: {Ref: !Sub 'Zone${Member}'}
                    - |
                      # Runs at each boot. After a failure systemd runs it again, so every step can be repeated.
                      set -euo pipefail
                      cd /
                      state=/var/lib/matriarch-aws data=/data/postgresql/$cluster
                      repository=("s3://$bucket/$cluster" --s3-region "$AWS_DEFAULT_REGION")

                      not_yet() { echo "$*" >&2; exit 1; }
                      secret() { aws secretsmanager get-secret-value --secret-id "$1" --query SecretString --output text; }
                      with_keys() {
                        local keys
                        keys=$(secret "$keys_secret")
                        AWS_ACCESS_KEY_ID=${keys% *} AWS_SECRET_ACCESS_KEY=${keys#* } "$@"
                      }

                      install_packages() {
                        export DEBIAN_FRONTEND=noninteractive
                        dpkg --configure -a
                        apt-get update -q
                        apt-get install -qy awscli pgbackrest "postgresql${major:+-$major}"
                        systemctl disable --now postgresql
                        aws s3 cp --only-show-errors "$package" $state/matriarch.deb
                        sha256sum --check <<< "$sha256  $state/matriarch.deb"
                        dpkg -i $state/matriarch.deb
                        mv $state/matriarch.deb $state/installed.deb
                      }

                      volumes() {
                        aws ec2 describe-volumes --query 'Volumes[].VolumeId' --output text \
                          --filters "Name=tag:matriarch-stack,Values=$stack" "Name=availability-zone,Values=$zone" "$@"
                      }

                      mount_volume() {
                        local volume own device status=0
                        # A reboot does not depend on the API of EC2.
                        if [ -s $state/volume ]; then volume=$(< $state/volume); else
                          volume=$(volumes)
                          # A failed or deleted stack with the same name has left its volumes. One that you created has no stack ID.
                          if [[ $volume = vol-*vol-* ]]; then
                            own=$(volumes "Name=tag:matriarch-stack-id,Values=$stack_id")
                            volume=${own:-$volume}
                          fi
                        fi
                        [[ $volume =~ ^vol-[0-9a-f]+$ ]] || not_yet "Expected one volume in $zone with the tag matriarch-stack=$stack, found: $volume"
                        device=/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_${volume/-/}
                        if [ ! -e "$device" ]; then
                          aws ec2 attach-volume --volume-id "$volume" --instance-id "$(< /var/lib/cloud/data/instance-id)" --device /dev/sdf
                          not_yet "Waiting for $device"
                        fi
                        # blkid says 2 for an empty volume, but also for an unreadable one and for a damaged superblock.
                        head -c 1M "$device" > /dev/null
                        blkid --probe "$device" || status=$?
                        if [ $status = 2 ]; then
                          if dumpe2fs -h -o superblock=32768 -o blocksize=4096 "$device" &> /dev/null; then
                            not_yet "$volume has a damaged file system, and is not formatted. Repair it with e2fsck"
                          fi
                          mkfs.ext4 -q -b 4096 "$device"
                        fi
                        mount --mkdir -t ext4 -o noatime "$device" /data
                        echo "$volume" > $state/volume
                      }

                      store_files() {
                        local password out=$RUNTIME_DIRECTORY/init
                        password=$(secret "$password_secret")
                        matriarch init --cluster "$cluster" --replication quorum --fast-failover --clients "$clients" --out "$out" \
                          --data-dir "$data" "db1=${addresses[0]}" "db2=${addresses[1]}" "db3=${addresses[2]}" > /dev/null
                        sed -i -f - "$out"/db?/patroni.yml <<< "/superuser:/,/password:/s/password: .*/password: '$password'/"
                        tar -C "$out" -cz ca.crt db1 db2 db3 | base64 -w 0 > "$out/value"
                        # Secrets Manager refuses a second value with this token, so the files of a cluster are never replaced.
                        aws secretsmanager put-secret-value --secret-id "$files_secret" --secret-string "file://$out/value" \
                          --client-request-token matriarch-files-of-the-first-start
                        rm -r "$out"
                      }

                      fetch_files() {
                        local files
                        if ! files=$(secret "$files_secret"); then
                          [ "$member" = db1 ] || not_yet 'Waiting for db1 to store the files'
                          store_files
                          files=$(secret "$files_secret")
                        fi
                        install -d -o postgres -g postgres -m 700 /data/{etc.new,state,postgresql}
                        base64 -d <<< "$files" | tar -xz -C /data/etc.new --strip-components=1 "$member"
                        chown -R postgres: /data/etc.new
                        sync -f /data
                        mv /data/etc.new /data/etc
                      }

                      # Three empty members would create an empty cluster in the place of a lost one.
                      check_empty_start() {
                        local objects address
                        objects=$(aws s3api list-objects-v2 --bucket "$bucket" --prefix "$cluster/backup/" --max-keys 1 \
                          --no-paginate --query KeyCount --output text)
                        if [ "$objects" = 0 ]; then
                          [ "$member" != db1 ] || touch /data/set-up-backups
                          return
                        fi
                        for address in "${addresses[@]}"; do
                          if pg_isready -q -h "$address"; then return; fi
                        done
                        not_yet 'This member is empty, there are backups, and no other member answers. If all volumes are lost: matriarch-aws recover'
                      }

                      case ${1-} in
                        start)
                          [ -e $state/installed.deb ] || install_packages
                          mountpoint -q /data || mount_volume
                          [ -d /data/etc ] || fetch_files
                          # Another image may give the user another ID.
                          [ "$(stat -c %U /data/etc)" = postgres ] || chown -R postgres: /data/{postgresql,state,etc}
                          mountpoint -q /etc/matriarch || mount --bind /data/etc /etc/matriarch
                          mountpoint -q /var/lib/matriarch || mount --mkdir --bind /data/state /var/lib/matriarch
                          [ -e "$data/PG_VERSION" ] || check_empty_start
                          systemctl start matriarch
                          if [ -e /data/set-up-backups ]; then
                            with_keys matriarchctl backups --force --setup "${repository[@]}"
                            rm /data/set-up-backups
                          fi ;;
                        recover) with_keys runuser -u postgres -- matriarchctl recover --from-backup --repository "${repository[@]}" "${@:2}" ;;
                        *) not_yet 'usage: matriarch-aws recover [options of matriarchctl recover]' ;;
                      esac
                      SCRIPT
                      chmod 755 /usr/local/sbin/matriarch-aws

                      cat > /etc/systemd/system/matriarch-aws.service <<'UNIT'
                      [Unit]
                      Description=Mounts this member's volume and starts Matriarch
                      After=network-online.target
                      Wants=network-online.target
                      [Service]
                      ExecStart=/usr/local/sbin/matriarch-aws start
                      Restart=on-failure
                      RestartSec=10
                      StateDirectory=matriarch-aws
                      RuntimeDirectory=matriarch-aws
                      RuntimeDirectoryMode=0700
                      [Install]
                      WantedBy=multi-user.target
                      UNIT
                      mkdir -p /etc/systemd/system/matriarch.service.d
                      cat > /etc/systemd/system/matriarch.service.d/volume.conf <<'UNIT'
                      [Unit]
                      After=data.mount etc-matriarch.mount
                      AssertPathIsMountPoint=/var/lib/matriarch
                      UNIT
                      systemctl daemon-reload
                      systemctl enable --now --no-block matriarch-aws

Outputs:
  Host:
    Description: Port 5432 leads to the primary, and 5433 to the replicas
    Value: !GetAtt Balancer.DNSName
  Members:
    Description: The addresses of db1, db2 and db3
    Value: !Sub ${Interface1.PrimaryPrivateIpAddress},${Interface2.PrimaryPrivateIpAddress},${Interface3.PrimaryPrivateIpAddress}
  PasswordSecret: {Value: !Ref SuperuserPassword}
  FilesSecret: {Value: !Ref MemberFiles}
  BackupBucket: {Value: !Ref Backups}
