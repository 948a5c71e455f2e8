"""Runs statements in Spark, where lake.iceberg has the Iceberg tables of ./store: spark_sql.py PACKAGES STATEMENT..."""

import os
import pathlib
import sys

from pyspark.sql import SparkSession

os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
ivy_settings = pathlib.Path("ivysettings.xml").absolute()  # by default, Spark also asks other repositories than Maven Central
ivy_settings.write_text(
    '<ivysettings><settings defaultResolver="central"/><resolvers><ibiblio name="central" m2compatible="true"/></resolvers></ivysettings>'
)
settings = {
    "spark.master": "local[1]",
    "spark.ui.enabled": "false",
    "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
    "spark.jars.packages": sys.argv[1],
    "spark.jars.ivy": os.path.abspath("ivy"),
    "spark.jars.ivySettings": str(ivy_settings),
    "spark.sql.shuffle.partitions": "1",
    "spark.databricks.delta.snapshotPartitions": "1",
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension,org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.sql.catalog.lake": "org.apache.iceberg.spark.SparkCatalog",
    "spark.sql.catalog.lake.type": "hadoop",
    "spark.sql.catalog.lake.warehouse": os.path.abspath("store"),
}
spark = SparkSession.builder.config(map=settings).getOrCreate()
for statement in sys.argv[2:]:
    spark.sql(statement).collect()
