"""Copies tables to Parquet files with Spark: spark_copy.py PACKAGES FOLDER [FORMAT TABLE]..."""

import os
import sys

from pyspark.sql import SparkSession

os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
settings = {
    "spark.master": "local[1]",
    "spark.ui.enabled": "false",
    "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
    "spark.jars.packages": sys.argv[1],
    "spark.jars.ivy": os.path.abspath("ivy"),
    "spark.sql.shuffle.partitions": "1",
    "spark.databricks.delta.snapshotPartitions": "1",
    "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
    "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    "spark.sql.catalog.default_iceberg": "org.apache.iceberg.spark.SparkCatalog",
    "spark.sql.catalog.default_iceberg.type": "hadoop",
    "spark.sql.catalog.default_iceberg.warehouse": os.path.abspath("warehouse"),
}
spark = SparkSession.builder.config(map=settings).getOrCreate()
for form, path in zip(sys.argv[3::2], sys.argv[4::2], strict=True):
    spark.read.format(form).load(path).write.parquet(f"{sys.argv[2]}/{form}-{os.path.basename(path)}")
