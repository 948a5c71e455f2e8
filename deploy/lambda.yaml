# Syncs the sources of ledgerfold.yaml every five minutes, on AWS Lambda. With the SAM command line,
# from the root of the repository:
#
#   CGO_ENABLED=0 GOOS=linux GOARCH=arm64 go build -o bin/lambda/bootstrap ./cmd/compact
#   cp deploy/ledgerfold.yaml bin/lambda/
#   sam deploy --guided -t deploy/lambda.yaml
#
# To try the connections: aws lambda invoke --function-name NAME --cli-binary-format
# raw-in-base64-out --payload '{"sync":{"dry_run":true}}' /dev/stdout
#
# Brokers in a VPC need a VpcConfig, and MSK with IAM the permissions of docs/reference/kafka-security.md.
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31

Parameters:
  Bucket: {Type: String}
  Prefix: {Type: String, Default: ledgerfold}
  InputBucket: {Type: String, Default: exports, Description: that the sources of the file read}
  KafkaSecret: {Type: String, Default: "", Description: name of the secret in Secrets Manager that becomes KAFKA_PASSWORD}
  Shards: {Type: Number, Default: 1, MinValue: 1, MaxValue: 40, Description: how many functions divide the topics}

Conditions:
  HasSecret: !Not [!Equals [!Ref KafkaSecret, ""]]
  IsAlone: !Equals [!Ref Shards, "1"]

Resources:
  Compact:
    Type: AWS::Serverless::Function
    Properties:
      Runtime: provided.al2023
      Architectures: [arm64]
      Handler: bootstrap
      CodeUri: ../bin/lambda
      MemorySize: 1769 # one processor; a run stays below it
      Timeout: 900
      EphemeralStorage: {Size: 4096} # for sorting snapshots
      EventInvokeConfig: {MaximumRetryAttempts: 0} # the next cycle is the retry
      Environment:
        Variables:
          LEDGERFOLD_STORE: !Sub s3://${Bucket}/${Prefix}
          LEDGERFOLD_SYNC: ledgerfold.yaml
          LEDGERFOLD_MAX_DURATION: 290s # then the next cycle continues
          KAFKA_PASSWORD: !If [HasSecret, !Sub "{{resolve:secretsmanager:${KafkaSecret}}}", !Ref AWS::NoValue]
      LoggingConfig:
        LogGroup: !Ref Log
      Policies:
        - Statement:
            - Effect: Allow
              Action: s3:ListBucket
              Resource: !Sub arn:${AWS::Partition}:s3:::${Bucket}
              Condition: {StringLike: {"s3:prefix": !Sub "${Prefix}/*"}}
            - Effect: Allow
              Action: [s3:GetObject, s3:PutObject, s3:DeleteObject, s3:AbortMultipartUpload]
              Resource: !Sub arn:${AWS::Partition}:s3:::${Bucket}/${Prefix}/*
            - Effect: Allow # to delete the uploads of killed functions
              Action: s3:ListBucketMultipartUploads
              Resource: !Sub arn:${AWS::Partition}:s3:::${Bucket}
            - Effect: Allow
              Action: s3:ListBucket
              Resource: !Sub arn:${AWS::Partition}:s3:::${InputBucket}
            - Effect: Allow
              Action: s3:GetObject
              Resource: !Sub arn:${AWS::Partition}:s3:::${InputBucket}/*
      Events:
        Schedule:
          Type: ScheduleV2
          Properties:
            ScheduleExpression: rate(5 minutes)
            State: !If [IsAlone, ENABLED, DISABLED]

  # Runs the shards. Started with {"topic": "orders", "tasks": 100}, it shares the compaction of one large topic.
  Shared:
    Type: AWS::Serverless::StateMachine
    Properties:
      Name: !Ref AWS::StackName
      DefinitionUri: step-functions.json
      DefinitionSubstitutions: {Function: !GetAtt Compact.Arn}
      Policies:
        - LambdaInvokePolicy: {FunctionName: !Ref Compact}
        - Statement: # for the maps, whose items are executions
            - Effect: Allow
              Action: states:StartExecution
              Resource: !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:stateMachine:${AWS::StackName}
            - Effect: Allow
              Action: [states:DescribeExecution, states:StopExecution]
              Resource:
                - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${AWS::StackName}:*
                - !Sub arn:${AWS::Partition}:states:${AWS::Region}:${AWS::AccountId}:execution:${AWS::StackName}/*
      Events:
        Schedule:
          Type: ScheduleV2
          Properties:
            ScheduleExpression: rate(5 minutes)
            State: !If [IsAlone, DISABLED, ENABLED]
            Input: !Sub '{"shards": ${Shards}}'

  Log:
    Type: AWS::Logs::LogGroup
    Properties: {RetentionInDays: 30}

  # Each cycle logs an error for each source that fails or is stuck.
  Failures:
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Log
      FilterPattern: '"level=ERROR"'
      MetricTransformations:
        - {MetricNamespace: Ledgerfold, MetricName: !Sub "${AWS::StackName}-Failures", MetricValue: "1"}

  # Each cycle logs this warning for each topic that has doubts.
  Doubts:
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Log
      FilterPattern: '"the topic is suspect"'
      MetricTransformations:
        - {MetricNamespace: Ledgerfold, MetricName: !Sub "${AWS::StackName}-Doubts", MetricValue: "1"}

  # Subscribe to this topic.
  Alarms:
    Type: AWS::SNS::Topic

  SourceFails:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A source fails or is stuck; the log names it
      AlarmActions: [!Ref Alarms]
      Statistic: Sum
      Period: 900
      Threshold: 1
      Namespace: Ledgerfold
      MetricName: !Sub ${AWS::StackName}-Failures
      EvaluationPeriods: 2
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching

  TopicIsSuspect:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A topic may differ from its source; the log has the reason and the remedy
      AlarmActions: [!Ref Alarms]
      Statistic: Sum
      Period: 900
      Threshold: 1
      Namespace: Ledgerfold
      MetricName: !Sub ${AWS::StackName}-Doubts
      EvaluationPeriods: 1
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching

  FunctionFails:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Cycles end with errors, crash, or cannot start because of a wrong file
      AlarmActions: [!Ref Alarms]
      Statistic: Sum
      Period: 900
      Threshold: 1
      Namespace: AWS/Lambda
      Dimensions: [{Name: FunctionName, Value: !Ref Compact}]
      MetricName: Errors
      EvaluationPeriods: 2
      ComparisonOperator: GreaterThanOrEqualToThreshold
      TreatMissingData: notBreaching

  ScheduleStopped:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: No cycle has run for an hour
      AlarmActions: [!Ref Alarms]
      Statistic: Sum
      Period: 900
      Threshold: 1
      Namespace: AWS/Lambda
      Dimensions: [{Name: FunctionName, Value: !Ref Compact}]
      MetricName: Invocations
      EvaluationPeriods: 4
      ComparisonOperator: LessThanThreshold
      TreatMissingData: breaching
